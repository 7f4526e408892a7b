// A replica is a node's copy of the registers of all nodes; a register is one node's running total for one key. A node
// numbers its writes with one rising version, from 2 on, and a register's id is the version of its first write. A
// message has a digest, the sender's version of each node, and deltas: a node's writes after some version. Old
// registers are compacted, that is removed, up to a version called the low watermark.
//
// In most tests node A writes, and the replica of node B receives. No order of messages may count a unit twice.

import assert from "node:assert/strict";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { Replica } from "../../../../src/coordination/gossip/replication/replica.ts";
import type { PreviousCount } from "../../../../src/coordination/gossip/replication/write-merger.ts";
import { ByteWriter } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MessageWriter } from "../../../../src/coordination/gossip/wire/message-writer.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import {
  headerOf,
  messageOf,
  nodeStateOf,
  readInto,
  updateRegister,
  writeRegister,
} from "../messages.ts";

const A = "000000000000000a";
const B = "000000000000000b";

/** The size of a message that has room for one register. */
const ONE_REGISTER_BYTES = 45;
const MAX_INSTANCES = 2_048;

interface Update {
  readonly key: string;
  readonly units: number;
  readonly previous: PreviousCount;
}

/** Creates the replica of node B, and a list of its updates. `copyOfA()` returns its state of node A. */
function createReplica(maxBytes?: number) {
  const updates: Update[] = [];
  const keys = new CountedKeys(maxBytes);
  const replica = new Replica(nodeStateOf(B), keys, ({ key, units }, previous) => {
    updates.push({ key: key.name, units, previous: { ...previous } });
  });
  const receive = (message: Uint8Array, now = 0, writtenAt = now) => {
    readInto(replica, message, now, writtenAt);
  };
  return { replica, keys, updates, receive, copyOfA: () => replica.find(A)! };
}

/** Returns a message with the writes of a node after a version. */
function writesAfter(node: NodeState, version: number): Uint8Array {
  return messageOf([[node, version]]);
}

/** Returns a message that is full after the first of these writes. */
function firstWriteAfter(node: NodeState, version: number): Uint8Array {
  return messageOf([[node, version]], 0, undefined, ONE_REGISTER_BYTES);
}

/** Returns a message that has only the digest of a node, written at the time `now`. */
function digestOf(node: NodeState, now = 0): Uint8Array {
  const writer = new MessageWriter(new ByteWriter(), headerOf(), now, 1_000);
  writer.digest([node]);
  writer.end();
  return writer.bytes.slice();
}

/** Returns the ids in a node's log after a version, and the version that they reach. */
const loggedAfterVersion = (node: NodeState, from: number) => {
  const ids: number[] = [];
  const to = node.visitAfter(from, ({ id }) => {
    ids.push(id);
    return true;
  });
  return { ids, to };
};

// The log of writes

test("a log returns the names and registers that changed after a version, in order", () => {
  const node = nodeStateOf(A);
  const registers = ["a", "b", "c"].map((name) => writeRegister(node, { policy: "api", name }));
  assert.deepEqual(loggedAfterVersion(node, 0), { ids: [2, 3, 4], to: 4 });

  updateRegister(registers[0]!, { units: 2 });
  assert.deepEqual(loggedAfterVersion(node, 0), { ids: [2, 3, 4, 2], to: 5 });
  assert.deepEqual(loggedAfterVersion(node, 3), { ids: [4, 2], to: 5 });
  assert.deepEqual(loggedAfterVersion(node, 5), { ids: [], to: 5 });
  assert.equal(
    node.visitAfter(0, ({ id }) => id !== 4),
    3,
    "up to the last visited register",
  );

  node.log.removeBetween(3, 4, () => true);
  assert.deepEqual(loggedAfterVersion(node, 0), { ids: [2, 3, 2], to: 5 });
});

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

test("a log is at most twice as long as the number of its registers", () => {
  const node = nodeStateOf(A);
  const registers = ["a", "b"].map((name) => writeRegister(node, { policy: "api", name }));

  for (let time = 0; time < 10_000; time += 1)
    updateRegister(registers[time % 2]!, { units: time });

  let steps = 0;
  node.visitAfter(0, () => {
    steps += 1;
    return true;
  });
  // Each register appears at its first write and at its last.
  assert.equal(steps, 4);
  assert.deepEqual(loggedAfterVersion(node, node.version - 1).ids, [3]);
});

// Repeated, late and missing messages

test("a register is received once, with its previous value", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copyOfA } = createReplica();
  receive(writesAfter(node, 0));

  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  const withFive = writesAfter(node, 1);
  receive(withFive);
  receive(withFive);

  updateRegister(register, { units: 7 });
  const withSeven = writesAfter(node, 2);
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
  assert.equal(copyOfA().version, 4);
});

test("changes after a gap are ignored until the gap is filled", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copyOfA } = createReplica();
  writeRegister(node, { policy: "api", name: "a" });
  writeRegister(node, { policy: "api", name: "b" });

  receive(writesAfter(node, 2));
  assert.equal(updates.length, 0);
  assert.equal(copyOfA(), undefined);

  receive(writesAfter(node, 0));
  assert.equal(updates.length, 2);
  assert.equal(copyOfA().version, 3);
});

test("a relay with older values of a register changes nothing, also before its last entry has arrived", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copyOfA } = createReplica();
  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  writeRegister(node, { policy: "api", name: "a long name, which fills the message" });
  updateRegister(register, { units: 6 });
  const older = writesAfter(node, 2);
  updateRegister(register, { units: 8 });

  receive(firstWriteAfter(node, 0));
  assert.equal(copyOfA().version, 2);

  receive(older);
  receive(writesAfter(node, 4));
  assert.deepEqual(
    updates.filter(({ key }) => key === "k").map(({ units }) => units),
    [8],
  );
});

// Compaction and bounds

test("a low watermark removes registers only when all writes before it was raised are here", () => {
  const node = nodeStateOf(A);
  const { receive, keys, updates } = createReplica();
  const [hot] = ["hot", "idle"].map((name) =>
    writeRegister(node, { policy: "api", name }, { units: 1 }),
  );
  receive(writesAfter(node, 0));

  // "hot" is written again at version 4. Without that write, the watermark would remove it together with "idle".
  updateRegister(hot!, { units: 2 });
  node.lowWatermark = 3;
  receive(digestOf(node));
  assert.equal(keys.size, 2);

  receive(writesAfter(node, 3));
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

test("the age of the state is never less than its writer can prove", () => {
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
