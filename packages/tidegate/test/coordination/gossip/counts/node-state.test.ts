// A register is one node's running total for one key. A node numbers its writes with one rising version, from 2 on, and
// logs them, so that it can send a peer those after some version. A register's id is the version of its first write.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { nodeStateOf, updateRegister, writeRegister } from "../messages.ts";

/** Creates a node that has written the registers a, b and c, and then a again. */
function createNode() {
  const node = nodeStateOf("000000000000000a");
  const write = (name: string) => writeRegister(node, { policy: "api", name });
  const [a, b, c] = [write("a"), write("b"), write("c")];
  assert.deepEqual(visitAfter(node, 0), { ids: [2, 3, 4], to: 4 });

  updateRegister(a, { units: 2 });
  return { node, a: a.id, b: b.id, c: c.id };
}

/** Returns the ids in a node's log after a version, and the version that they reach. */
function visitAfter(node: NodeState, version: number) {
  const ids: number[] = [];
  const to = node.visitAfter(version, ({ id }) => {
    ids.push(id);
    return true;
  });
  return { ids, to };
}

test("a log returns the registers that were written after a version, in order", () => {
  const { node, a, b, c } = createNode();

  assert.deepEqual(visitAfter(node, 0), { ids: [a, b, c, a], to: 5 });
  assert.deepEqual(visitAfter(node, b), { ids: [c, a], to: 5 });
  assert.deepEqual(visitAfter(node, 5), { ids: [], to: 5 });
});

test("a visit that stops early reaches the last register that it has accepted", () => {
  const { node, b, c } = createNode();

  assert.equal(
    node.visitAfter(0, ({ id }) => id !== c),
    b,
  );
});

test("a removed register is not visited", () => {
  const { node, a, b, c } = createNode();

  node.log.removeBetween(b, c, () => true);

  assert.deepEqual(visitAfter(node, 0), { ids: [a, b, a], to: 5 });
});

test("a log keeps only the first and the last write of each register", () => {
  const node = nodeStateOf("000000000000000a");
  const registers = ["a", "b"].map((name) => writeRegister(node, { policy: "api", name }));

  for (let time = 0; time < 10_000; time += 1)
    updateRegister(registers[time % 2]!, { units: time });

  assert.equal(visitAfter(node, 0).ids.length, 2 * registers.length);
  assert.deepEqual(visitAfter(node, node.version - 1).ids, [registers[1]!.id]);
});
