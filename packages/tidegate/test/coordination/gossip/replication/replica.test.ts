// A replica is a node's copy of the registers of all nodes; a register is one node's running total for one key. A node
// numbers its writes with one rising version, from 2 on, and a register's id is the version of its first write. A
// message has a digest, the sender's version of each node, and deltas: a node's writes after some version.
//
// In most tests node A writes, and the replica of node B receives. No order of messages may count a unit twice.

import assert from "node:assert/strict";
import { test } from "vitest";
import { nodeStateOf, updateRegister, writeRegister } from "../messages.ts";
import { A, createReplica, digestOf, firstWriteAfter, writesAfter } from "./replica-rig.ts";

test("a register that changes while its state is sent in parts is sent with its name", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copyOfA } = createReplica();
  const registers = ["a", "b"].map((name) => writeRegister(node, { policy: "api", name }));
  updateRegister(registers[0]!, { units: 7 });

  let messages = 0;
  for (; (copyOfA()?.version ?? 0) < node.version; messages += 1) {
    assert.ok(messages < 20);
    receive(firstWriteAfter(node, copyOfA()?.version ?? 0));
  }

  assert.ok(messages >= 3, `${messages}`);
  assert.deepEqual(
    new Map(updates.map(({ key, units }) => [key, units])),
    new Map([
      ["a", 7],
      ["b", registers[1]!.units],
    ]),
  );
});

test("a register is received once, with its previous value", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copyOfA } = createReplica();
  receive(writesAfter(node, 0));

  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  const withFive = writesAfter(node, 1);
  receive(withFive);
  receive(withFive);

  updateRegister(register, { units: 7 });
  const withSeven = writesAfter(node, register.id);
  updateRegister(register, { units: 11 });
  receive(writesAfter(node, 1));
  receive(withSeven);
  receive(withFive);

  assert.deepEqual(
    updates.map(({ units, previous }) => ({
      from: previous.units,
      to: units,
      isInitial: previous.isInitial,
    })),
    [
      { from: 0, to: 5, isInitial: false },
      { from: 5, to: 11, isInitial: false },
    ],
  );
  assert.equal(copyOfA().version, node.version);
});

test("changes after a gap are ignored until the gap is filled", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copyOfA } = createReplica();
  const missed = writeRegister(node, { policy: "api", name: "a" });
  writeRegister(node, { policy: "api", name: "b" });

  receive(writesAfter(node, missed.id));
  assert.equal(updates.length, 0);
  assert.equal(copyOfA(), undefined);

  receive(writesAfter(node, 0));
  assert.equal(updates.length, 2);
  assert.equal(copyOfA().version, 3);
});

test("older values of a register are ignored, even if the newer ones came in an incomplete message", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copyOfA } = createReplica();
  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  writeRegister(node, { policy: "api", name: "a long name, which fills the message" });
  updateRegister(register, { units: 6 });
  const older = writesAfter(node, register.id);
  const olderVersion = node.version;
  updateRegister(register, { units: 8 });

  receive(firstWriteAfter(node, 0));
  assert.equal(copyOfA().version, register.id);

  receive(older);
  receive(writesAfter(node, olderVersion));
  assert.deepEqual(
    updates.filter(({ key }) => key === "k").map(({ units }) => units),
    [8],
  );
});

test("a copy counts as fresh only as far as an answer with the same version proves it", () => {
  const node = nodeStateOf(A);
  node.asOf = -2_000_000;
  const { receive, copyOfA } = createReplica();

  receive(writesAfter(node, 0), 10_000_000, 9_000_000);
  // Received at 10 s, but written no earlier than 9 s, when its state was 2 s old.
  assert.equal(copyOfA().asOf, 7_000_000);

  const agedDigest = (version: number, ageUs: number) =>
    digestOf(Object.assign(nodeStateOf(A), { version }), ageUs);

  receive(agedDigest(1, 1_000_000), 10_000_000, 9_500_000);
  assert.equal(copyOfA().asOf, 8_500_000);

  receive(agedDigest(2, 0), 10_000_000, 9_500_000);
  assert.equal(copyOfA().asOf, 8_500_000, "a newer copy does not prove the age of this one");

  receive(agedDigest(1, 0), 10_000_000, Number.NEGATIVE_INFINITY);
  assert.equal(copyOfA().asOf, 8_500_000, "nor does a message that is no answer");
});

test("a node has left after it announced it, unless it continues to send changes", () => {
  const node = nodeStateOf(A);
  const { receive, copyOfA } = createReplica();
  receive(writesAfter(node, 0));

  node.hasLeft = true;
  receive(writesAfter(node, 0));
  assert.equal(copyOfA().hasLeft, true, "also from a forged message");

  node.hasLeft = false;
  receive(writesAfter(node, 0));
  assert.equal(copyOfA().hasLeft, true, "an older message does not change that");

  writeRegister(node, { policy: "api", name: "k" });
  receive(writesAfter(node, 1));
  assert.equal(copyOfA().hasLeft, false);

  node.hasLeft = true;
  node.version += 1;
  receive(writesAfter(node, 2));
  assert.equal(copyOfA().hasLeft, true);
});
