// A replica is a node's copy of the registers of all nodes; a register is one node's running total for one key. These
// tests show how it stays small. A node numbers its writes with one rising version, from 2 on. Old registers are
// compacted, that is removed, up to a version called the low watermark.
//
// In most tests node A writes, and the replica of node B receives. A digest has only a node's versions, and no writes.

import assert from "node:assert/strict";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { Replica } from "../../../../src/coordination/gossip/replication/replica.ts";
import { ByteWriter } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MessageWriter } from "../../../../src/coordination/gossip/wire/message-writer.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { headerOf, nodeStateOf, readInto, updateRegister, writeRegister } from "../messages.ts";
import { A, B, createReplica, digestOf, writesAfter } from "./replica-rig.ts";

const MAX_INSTANCES = 2_048;

test("a replica puts off compaction until it has all writes of the node", () => {
  const node = nodeStateOf(A);
  const { receive, keys, updates } = createReplica();
  const [hot, idle] = ["hot", "idle"].map((name) =>
    writeRegister(node, { policy: "api", name }, { units: 1 }),
  );
  receive(writesAfter(node, 0));

  // "hot" is written again. Without that write, the watermark would remove it together with "idle".
  updateRegister(hot!, { units: 2 });
  node.lowWatermark = idle!.id;
  receive(digestOf(node));
  assert.equal(keys.size, 2);

  receive(writesAfter(node, idle!.id));
  receive(digestOf(node));
  assert.equal(keys.size, 1);
  assert.equal(keys.find("api", "idle"), undefined);
  assert.equal(updates.at(-1)!.units, 2);
});

test("a node lacks counts if writes after its version were compacted", () => {
  for (const { loggedAfter, lacksCounts } of [
    { loggedAfter: 2, lacksCounts: false },
    { loggedAfter: 3, lacksCounts: true },
  ]) {
    const node = nodeStateOf(A);
    const { replica, receive, copyOfA } = createReplica();
    writeRegister(node, { policy: "api", name: "a" });
    receive(writesAfter(node, 0));

    // The replica has version 2. Writes up to `loggedAfter` may be missing from the log of their sender.
    Object.assign(node, { version: 5, loggedAfter });
    receive(writesAfter(node, 2));

    assert.equal(replica.catchUp.lacksCounts, lacksCounts);
    assert.equal(copyOfA().loggedAfter, loggedAfter);
  }
});

test("if there is no room for a register, it and the later ones wait for the next message", () => {
  const node = nodeStateOf(A);
  const roomForTwoRegisters = 700;
  const { updates, receive, copyOfA, keys } = createReplica(roomForTwoRegisters);
  for (const name of ["a", "b", "c"]) writeRegister(node, { policy: "api", name });

  receive(writesAfter(node, 0));
  assert.equal(updates.length, 2);
  assert.equal(copyOfA().version, 3);

  keys.compact(copyOfA(), 3);
  receive(writesAfter(node, 3));
  assert.deepEqual(
    updates.map(({ key }) => key),
    ["a", "b", "c"],
  );
});

test("a node closes its registers if a peer has a higher version or low watermark of it", () => {
  for (const fields of [{ version: 50 }, { version: 2, lowWatermark: 2 }]) {
    const { replica, receive, keys } = createReplica();
    const { own } = replica;
    own.recordWrite(keys.addOwn(own, keys.findOrAdd("api", "k"), 1), 2);

    receive(digestOf(Object.assign(nodeStateOf(B), { version: 2 })));
    assert.equal(own.log.size, 1);

    receive(digestOf(Object.assign(nodeStateOf(B), fields)));
    assert.equal(own.log.size, 0);
    assert.equal(own.version, fields.version + 1);
    assert.equal(own.lowWatermark, fields.version + 1);
  }
});

test("the number of instances is bounded: stopped ones make room", () => {
  const { replica, receive } = createReplica();
  const runs = Array.from({ length: sized(3_000, 2_400) }, (_, index) => {
    return nodeStateOf(index.toString(16).padStart(16, "1"));
  });

  for (const node of runs) {
    writeRegister(node, { policy: "api", name: "hot" }, { units: 1 });
    receive(writesAfter(node, 0));
    const copy = replica.find(node.instance)!;
    copy.asOf = 0;
    copy.liveness.isObsolete = true;
  }

  const instances = [...replica.nodes()];
  assert.equal(instances.length, MAX_INSTANCES);
  assert.ok(instances.includes(replica.own));
  assert.ok(replica.find(runs.at(-1)!.instance) !== undefined, "the newest instance is kept");
});

test("the nodes take turns in small messages, so that all are sent eventually", () => {
  const { replica } = createReplica();
  const keys = new CountedKeys();
  const receiver = new Replica(nodeStateOf("00000000000000ff"), keys, () => {});
  for (let index = 0; index < 30; index += 1) {
    const node = nodeStateOf(`${index}`.padStart(16, "c"), "a".repeat(200));
    writeRegister(node, { policy: "api", name: `k${index}` });
    readInto(replica, writesAfter(node, 0));
  }

  let messages = 0;
  for (let isComplete = false; !isComplete; messages += 1) {
    assert.ok(messages < 20, `${messages} messages`);
    const writer = new MessageWriter(new ByteWriter(), headerOf(), 0, 1_024);
    writer.digest([]);
    const versions = new Map(
      [...receiver.nodes()].map(({ instance, version }) => [instance, version]),
    );
    isComplete = replica.deltaWriter.write(writer, versions).isComplete;
    assert.ok(writer.bytes.length < 2_048);
    const read = readMessage(writer.bytes.slice());
    assert.equal(read.isTruncated, !isComplete);
    readInto(receiver, writer.bytes.slice());
  }

  assert.equal([...receiver.nodes()].length, 32, "the 30 nodes and the two replicas");
  assert.equal(keys.size, 30);
});

test("a message is incomplete if there is no room for its registers", () => {
  const node = nodeStateOf(A);
  for (let key = 0; key < 10; key += 1) writeRegister(node, { policy: "api", name: `k${key}` });
  const message = readMessage(writesAfter(node, 0));
  const isCompleteWith = (maxBytes: number) => {
    const replica = new Replica(nodeStateOf(B), new CountedKeys(maxBytes), () => {});
    return replica.receive(message, 0, 0).isComplete;
  };

  assert.equal(isCompleteWith(1_000), false);
  assert.equal(isCompleteWith(100_000), true);
});
