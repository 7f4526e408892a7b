// A node writes registers, its running totals for each key, and numbers all writes with one rising version. Its log
// tells which registers have changed since a version. It shows a register only at its first write, whose version is the
// register's id, and at its last; the entries between are pruned in bulk.
//
// Random histories of eight keys compare the log with a plain map of the registers.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import type { Register } from "../../../../src/coordination/gossip/counts/counted-key.ts";
import { CountedKey } from "../../../../src/coordination/gossip/counts/counted-key.ts";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { nodeStateOf } from "../messages.ts";

/** "drop" removes the key's register alone, and "close" all registers up to its last write. */
interface LogEvent {
  readonly register: number;
  readonly what: string;
  /** The number of writes. Many make the log prune itself. */
  readonly times: number;
}

const histories = fc.array(
  fc.record({
    register: fc.nat({ max: 7 }),
    what: fc.constantFrom("write", "write", "write", "drop", "close"),
    times: fc.constantFrom(1, 1, 5, 400),
  }),
  { maxLength: 60 },
);

/** Returns the entries that the log has after a version. */
function loggedEntries(node: NodeState, from: number) {
  const entries: { id: number; at: number }[] = [];
  node.visitAfter(from, ({ id }, at) => {
    entries.push({ id, at });
    return true;
  });
  return entries;
}

/** Calculates the same from the registers: each at its first write, which is its id, and at its last. */
function expectedEntries(registers: readonly Register[], from: number) {
  const entries = registers.flatMap(({ id, version }) =>
    [...new Set([id, version])].map((at) => ({ id, at })),
  );
  return entries.filter(({ at }) => at > from).sort((a, b) => a.at - b.at);
}

/** Applies a history to a new node. Returns the node, and the registers that it must still have. */
function replay(history: readonly LogEvent[]) {
  const node = nodeStateOf("00000000000000aa");
  const registerByKey = new Map<number, Register>();

  const write = (key: number, times: number) => {
    const register =
      registerByKey.get(key) ??
      node.addRegister(node.version + 1, new CountedKey("api", `${key}`), 1);
    registerByKey.set(key, register);
    for (let time = 0; time < times; time += 1) node.recordWrite(register, node.version + 1);
  };
  const removeBetween = (after: number, last: number) => {
    node.log.removeBetween(after, last, () => true);
    for (const [key, { version }] of registerByKey) {
      if (version > after && version <= last) registerByKey.delete(key);
    }
  };

  for (const { register: key, what, times } of history) {
    const lastWrite = registerByKey.get(key)?.version ?? 0;
    if (what === "write") write(key, times);
    else if (what === "drop") removeBetween(lastWrite - 1, lastWrite);
    else removeBetween(0, lastWrite);
  }
  return { node, registers: [...registerByKey.values()] };
}

test("the log returns all current registers in order, and finds them, for random histories", async () => {
  await fc.assert(
    fc.property(histories, (history) => {
      const { node, registers } = replay(history);

      for (const from of [0, Math.floor(node.version / 2), node.version - 3, node.version]) {
        assert.deepEqual(loggedEntries(node, from), expectedEntries(registers, from));
      }
      for (const register of registers) assert.equal(node.log.find(register.id), register);
      assert.equal(node.log.size, registers.length);
    }),
    { numRuns: 200 },
  );
});
