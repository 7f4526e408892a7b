// The order in which registers were written, compared with a plain list that forgets nothing.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import type { Register } from "../../../../src/coordination/gossip/counts/counted-key.ts";
import { CountedKey } from "../../../../src/coordination/gossip/counts/counted-key.ts";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { nodeStateOf } from "../messages.ts";

/** Events of a register: it is written or removed; or all registers up to its last write are closed. */
const events = fc.array(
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
  return entries.filter(({ at }) => at > from).sort((one, other) => one.at - other.at);
}

test("the log returns all current registers in order, and finds them, for random histories", async () => {
  await fc.assert(
    fc.property(events, (history) => {
      const node = nodeStateOf("00000000000000aa");
      const open = new Map<number, Register>();
      const write = (place: number, times: number) => {
        const register =
          open.get(place) ??
          node.addRegister(node.version + 1, new CountedKey("api", `${place}`), 1);
        open.set(place, register);
        for (let time = 0; time < times; time += 1) node.recordWrite(register, node.version + 1);
      };
      const removeBetween = (after: number, last: number) => {
        node.log.removeBetween(after, last, () => true);
        for (const [place, { version }] of open) {
          if (version > after && version <= last) open.delete(place);
        }
      };

      for (const { register: place, what, times } of history) {
        const lastWrite = open.get(place)?.version ?? 0;
        if (what === "write") write(place, times);
        else if (what === "drop") removeBetween(lastWrite - 1, lastWrite);
        else removeBetween(0, lastWrite);
      }

      for (const from of [0, Math.floor(node.version / 2), node.version - 3, node.version]) {
        assert.deepEqual(loggedEntries(node, from), expectedEntries([...open.values()], from));
      }
      for (const register of open.values()) assert.equal(node.log.find(register.id), register);
      assert.equal(node.log.size, open.size);
    }),
    { numRuns: 200 },
  );
});
