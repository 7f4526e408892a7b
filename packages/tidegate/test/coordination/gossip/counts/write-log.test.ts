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

/** Returns the entries after a version. */
function handedOut(node: NodeState, from: number): [id: number, at: number][] {
  const all: [number, number][] = [];
  node.visitAfter(from, ({ id }, at) => all.push([id, at]) > 0);
  return all;
}

/** Calculates the same from the registers: each at its first write and at its last. */
function expected(registers: readonly Register[], from: number) {
  const entries = registers.flatMap(({ id, version }) =>
    [...new Set([id, version])].map((at) => [id, at] as const),
  );
  return entries.filter(([, at]) => at > from).sort((one, other) => one[1] - other[1]);
}

test("the log returns all current registers in order, and finds them, for random histories", async () => {
  await fc.assert(
    fc.property(events, (history) => {
      const node = nodeStateOf("00000000000000aa");
      const open = new Map<number, Register>();
      for (const { register: place, what, times } of history) {
        if (what === "write") {
          if (!open.has(place))
            open.set(
              place,
              node.addRegister(node.version + 1, new CountedKey("api", `${place}`), 1),
            );
          for (let time = 0; time < times; time += 1)
            node.recordWrite(open.get(place)!, node.version + 1);
          continue;
        }
        const last = open.get(place)?.version ?? 0;
        const after = what === "drop" ? last - 1 : 0;
        node.log.removeBetween(after, last, () => true);
        for (const [at, { version }] of open)
          if (version > after && version <= last) open.delete(at);
      }
      for (const from of [0, Math.floor(node.version / 2), node.version - 3, node.version]) {
        assert.deepEqual(handedOut(node, from), expected([...open.values()], from));
      }
      for (const register of open.values()) assert.equal(node.log.find(register.id), register);
      assert.equal(node.log.size, open.size);
    }),
    { numRuns: 200 },
  );
});
