// The order in which registers were written, and their look-up by id, compared with plain lists that forget nothing.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fc } from "../../../../../test/support/fast-check.ts";
import type { NodeState, Register } from "../../../src/stores/gossip/register.ts";
import { CountedKey } from "../../../src/stores/gossip/register.ts";
import { RegistersById } from "../../../src/stores/gossip/register-log.ts";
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

test("registers are found by near and far ids, and missing ones are not", () => {
  const node = nodeStateOf("00000000000000aa");
  const byId = new RegistersById<Register>();
  const ids = [0, 1, 31, 32, 33, 4_000, 2 ** 31, 2 ** 31 + 1, 2 ** 47];
  const registers = ids.map((id) => node.addRegister(id, new CountedKey("api", `${id}`), 1, 1));
  for (const register of registers) byId.set(register);
  byId.set(registers[0]!);
  assert.equal(byId.size, ids.length);
  for (const register of registers) assert.equal(byId.find(register.id), register);
  assert.deepEqual(
    [byId.find(2), byId.find(64), byId.find(2 ** 46)],
    [undefined, undefined, undefined],
  );
  const other = node.addRegister(33, new CountedKey("api", "another"), 1, 1);
  byId.delete(other);
  assert.equal(byId.find(33), registers[4], "another of the same id is not taken for it");
  for (const register of registers.slice(2)) byId.delete(register);
  byId.delete(registers[8]!);
  assert.equal(byId.size, 2);
  assert.deepEqual([...byId.all()], registers.slice(0, 2));
  assert.equal(byId.find(32), undefined);
});
