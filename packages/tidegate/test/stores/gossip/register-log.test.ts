// The order in which registers were written, compared with a plain list that forgets nothing.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fc } from "../../../../../test/support/fast-check.ts";
import type { NodeState, Register } from "../../../src/stores/gossip/register.ts";
import { CountedKey } from "../../../src/stores/gossip/register.ts";
import { nodeStateOf } from "./messages.ts";

/** Events of a register: it is written, written with its name, or dropped; or all registers are sent again. */
const events = fc.array(
  fc.record({
    register: fc.nat({ max: 7 }),
    what: fc.constantFrom("write", "write", "write", "name", "drop", "raise"),
    times: fc.constantFrom(1, 1, 5, 400),
  }),
  { maxLength: 60 },
);

interface Written {
  readonly id: number;
  readonly at: number;
}

/** Returns the registers after a version. */
function handedOut(node: NodeState, from: number): Written[] {
  const all: Written[] = [];
  node.visitAfter(from, ({ id }, at) => all.push({ id, at }) > 0);
  return all;
}

/**
 * Calculates the same from a list of all writes: each register at its last write with a name, and at its last write.
 */
function expected(written: readonly (Written & { readonly isNamed: boolean })[], from: number) {
  const last = new Map<number, number>();
  const named = new Map<number, number>();
  for (const { id, at, isNamed } of written) {
    last.set(id, at);
    if (isNamed) named.set(id, at);
  }
  return written
    .filter(({ id, at }) => at > from && (last.get(id) === at || named.get(id) === at))
    .map(({ id, at }) => ({ id, at }));
}

test("the log returns all current registers in order, for random histories", () => {
  fc.assert(
    fc.property(events, (history) => {
      const node = nodeStateOf("00000000000000aa");
      const registers: (Register | undefined)[] = [];
      let written: (Written & { readonly isNamed: boolean })[] = [];
      let ids = 0;
      const write = (place: number, isNamed: boolean) => {
        node.version += 1;
        const at = node.version;
        const isNew = registers[place] === undefined;
        registers[place] ??= node.addRegister(++ids, new CountedKey("api", `${place}`), at, 1);
        const register = registers[place]!;
        if (isNamed) register.namedAt = at;
        node.recordWrite(register, at, 0);
        written.push({ id: register.id, at, isNamed: isNamed || isNew });
      };
      for (const { register: place, what, times } of history) {
        const register = registers[place];
        if (what === "drop") {
          if (register === undefined) continue;
          node.removeRegister(register);
          registers[place] = undefined;
          written = written.filter(({ id }) => id !== register.id);
        } else if (what === "raise") {
          const order = expected(written, 0).filter(({ id, at }, index, all) => {
            return all.findLastIndex((other) => other.id === id) === index && at > 0;
          });
          node.raiseVersion(node.version);
          const first = node.version - order.length;
          written = order.map(({ id }, index) => ({ id, at: first + index + 1, isNamed: true }));
        } else {
          for (let time = 0; time < times; time += 1) write(place, what === "name");
        }
      }
      for (const from of [0, Math.floor(node.version / 2), node.version - 3, node.version]) {
        assert.deepEqual(handedOut(node, from), expected(written, from));
      }
      assert.equal(
        node.registers.size,
        registers.filter((register) => register !== undefined).length,
      );
    }),
    { numRuns: 200 },
  );
});

test("a register that was dropped and added again under its id is returned once, at its new place", () => {
  const node = nodeStateOf("00000000000000aa");
  const key = new CountedKey("api", "k");
  const write = (register: Register) => {
    node.version += 1;
    node.recordWrite(register, node.version, 0);
  };
  const before = node.addRegister(1, key, node.version + 1, 1);
  write(before);
  write(before);
  node.removeRegister(before);
  assert.deepEqual(handedOut(node, 0), []);
  write(node.addRegister(1, key, node.version + 1, 1));
  assert.deepEqual(handedOut(node, 0), [{ id: 1, at: 4 }]);
});
