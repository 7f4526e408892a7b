// The replicated state: versions, logs, removed registers. Order, repetition, loss and delay of messages change
// nothing, and nothing is counted twice.

import assert from "node:assert/strict";
import { test } from "node:test";
import { ByteWriter } from "../../../src/stores/gossip/bytes.ts";
import { CountedKeys } from "../../../src/stores/gossip/counted-keys.ts";
import { MessageWriter } from "../../../src/stores/gossip/message.ts";
import { readMessage } from "../../../src/stores/gossip/read-message.ts";
import type { NodeState } from "../../../src/stores/gossip/register.ts";
import { type PreviousCount, Replica } from "../../../src/stores/gossip/replica.ts";
import {
  headerOf,
  messageOf,
  nodeStateOf,
  readInto,
  updateRegister,
  writeRegister,
} from "./messages.ts";

const A = "000000000000000a";
const B = "000000000000000b";

interface Update {
  readonly key: string;
  readonly units: number;
  readonly previous: PreviousCount;
}

/** Creates a replica, and a list of its updates. */
function createReplica(maxKeys?: number) {
  const updates: Update[] = [];
  const keys = new CountedKeys(maxKeys);
  const replica = new Replica(nodeStateOf(B), keys, ({ key, units }, previous) => {
    updates.push({ key: key.name, units, previous: { ...previous } });
  });
  const receive = (message: Uint8Array, now = 0, writtenAt = now) => {
    readInto(replica, message, now, writtenAt);
  };
  return { replica, keys, updates, receive, copy: () => replica.find(A)! };
}

const writtenAfter = (node: NodeState, from: number) => {
  const ids: number[] = [];
  const to = node.visitAfter(from, ({ id }) => ids.push(id) > 0);
  return { ids, to };
};

test("a log returns the names and registers that changed after a version, in order", () => {
  const node = nodeStateOf(A);
  const registers = ["a", "b", "c"].map((name) => writeRegister(node, { policy: "api", name }));
  assert.deepEqual(writtenAfter(node, 0), { ids: [1, 2, 3], to: 4 });
  updateRegister(registers[0]!, { units: 2 });
  assert.deepEqual(writtenAfter(node, 0), { ids: [1, 2, 3, 1], to: 5 });
  assert.deepEqual(writtenAfter(node, 3), { ids: [3, 1], to: 5 });
  assert.deepEqual(writtenAfter(node, 5), { ids: [], to: 5 });
  assert.equal(
    node.visitAfter(0, ({ id }) => id !== 3),
    3,
    "up to the last visited register",
  );
  node.removeRegister(registers[2]!);
  assert.deepEqual(writtenAfter(node, 0), { ids: [1, 2, 1], to: 5 });
});

test("a register that changes while its state is sent in parts is sent with its name", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copy } = createReplica();
  const registers = ["a", "b"].map((name) => writeRegister(node, { policy: "api", name }));
  updateRegister(registers[0]!, { units: 7 });
  // Each message has room for one register.
  let messages = 0;
  for (; (copy()?.version ?? 0) < node.version; messages += 1) {
    assert.ok(messages < 20);
    receive(messageOf([[node, copy()?.version ?? 0]], 0, undefined, 45));
  }
  assert.ok(messages >= 3, `${messages}`);
  assert.deepEqual(
    new Map(updates.map(({ key, units }) => [key, units])),
    new Map([
      ["a", 7],
      ["b", registers[1]!.units],
    ]),
  );
  assert.equal(copy().rewoundAt, Number.NEGATIVE_INFINITY, "and no full transfer starts");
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
  assert.equal(steps, 4);
  assert.deepEqual(writtenAfter(node, node.version - 1).ids, [2]);
});

test("a register is received once, with its previous value", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copy } = createReplica();
  const message = messageOf([[node, 0]]);
  receive(message);
  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  const first = messageOf([[node, 1]]);
  receive(first);
  receive(first);
  updateRegister(register, { units: 7 });
  const second = messageOf([[node, 2]]);
  updateRegister(register, { units: 11 });
  receive(messageOf([[node, 1]]));
  receive(second);
  receive(first);
  assert.deepEqual(
    updates.map(({ units, previous }) => [previous.units, units, previous.isInitial]),
    [
      [0, 5, false],
      [5, 11, false],
    ],
  );
  assert.equal(copy().version, 4);
});

test("changes after a gap are ignored until the gap is filled", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copy } = createReplica();
  writeRegister(node, { policy: "api", name: "a" });
  writeRegister(node, { policy: "api", name: "b" });
  receive(messageOf([[node, 2]]));
  assert.deepEqual([updates.length, copy()], [0, undefined]);
  receive(messageOf([[node, 0]]));
  assert.deepEqual([updates.length, copy().version], [2, 3]);
});

test("the first state from a new peer has no previous values, and later changes have", () => {
  const node = nodeStateOf(A);
  const { updates, receive } = createReplica();
  writeRegister(node, { policy: "api", name: "old" }, { units: 1_000 });
  receive(messageOf([[node, 0]]));
  writeRegister(node, { policy: "api", name: "new" }, { units: 3 });
  receive(messageOf([[node, 2]]));
  assert.deepEqual(
    updates.map(({ key, previous }) => [key, previous.isInitial]),
    [
      ["old", true],
      ["new", false],
    ],
  );
});

test("an update of a dropped register requests the full state once", () => {
  const node = nodeStateOf(A);
  const { replica, updates, receive, copy, keys } = createReplica();
  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  writeRegister(node, { policy: "api", name: "other" }, { units: 1 });
  receive(messageOf([[node, 0]]));
  const key = keys.find("api", "k")!;
  copy().removeRegister(key.registers.pop() as typeof register);
  updateRegister(register, { units: 8 });
  receive(messageOf([[node, 3]]));
  assert.equal(copy().version, 0, "it requests all registers");
  receive(messageOf([[node, 0]]));
  assert.equal(copy().version, 4);
  const [named, written] = updates.filter(({ key }) => key === "k").slice(-2);
  assert.deepEqual([named!.units, named!.previous.isInitial], [8, true]);
  assert.deepEqual(
    [written!.units, written!.previous.units],
    [8, 8],
    "and nothing is counted twice",
  );
  copy().removeRegister(key.registers.pop() as typeof register);
  updateRegister(register, { units: 9 });
  receive(messageOf([[node, 4]]), 5_000_000);
  assert.equal(copy().version, 5, "a recent request did not help");
  updateRegister(register, { units: 10 });
  receive(messageOf([[node, 5]]), 20_000_000);
  assert.equal(copy().version, 0);
  assert.equal([...replica.nodes()].length, 2);
});

test("during a full transfer, a peer with older state changes nothing", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copy, keys } = createReplica();
  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  const other = writeRegister(node, { policy: "api", name: "other" });
  updateRegister(register, { units: 6 });
  const before = messageOf([[node, 0]]);
  updateRegister(register, { units: 8, resets: 1 });
  receive(messageOf([[node, 0]]));
  copy().removeRegister(keys.find("api", "other")!.registers.pop() as typeof other);
  updateRegister(other, { units: 1 });
  receive(messageOf([[node, 5]]));
  assert.equal(copy().version, 0, "it requests all registers");
  receive(before);
  receive(messageOf([[node, copy().version]]));
  assert.equal(copy().version, 6);
  const ofKey = updates.filter(({ key }) => key === "k");
  assert.deepEqual(
    ofKey.map(({ units, previous }) => [previous.units, units, previous.resets]),
    [
      [0, 8, 0],
      [8, 8, 1],
    ],
  );
});

test("a register that peers may have dropped is sent with its name and their last value", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copy, keys } = createReplica();
  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  receive(messageOf([[node, 0]]));
  const mine = keys.find("api", "k")!.registers.pop()!;
  copy().removeRegister(mine as typeof register);
  register.namedAt = node.version + 1;
  register.base = register.units;
  updateRegister(register, { units: 8 });
  receive(messageOf([[node, 2]]));
  assert.deepEqual([updates.at(-1)!.previous.units, updates.at(-1)!.units], [5, 8]);
  assert.equal(copy().version, 3, "and no other register is sent again");
});

test("if there is no room for a key, the other keys are received, and no full transfer starts", () => {
  const node = nodeStateOf(A);
  const { updates, receive, copy, keys } = createReplica(2);
  receive(messageOf([[node, 0]]));
  const registers = ["a", "b", "c"].map((name) => writeRegister(node, { policy: "api", name }));
  receive(messageOf([[node, 1]]));
  assert.deepEqual(
    updates.map(({ key }) => key),
    ["a", "b"],
  );
  for (const register of registers) updateRegister(register, { units: 1 });
  receive(messageOf([[node, 4]]));
  assert.deepEqual([copy().version, keys.size, keys.isFull], [7, 2, true]);
});

test("if a node starts a key again, it is counted anew, and its old register is dropped", () => {
  const node = nodeStateOf(A);
  const { updates, receive, keys } = createReplica();
  receive(messageOf([[node, 0]]));
  const register = writeRegister(node, { policy: "api", name: "k" }, { units: 5 });
  receive(messageOf([[node, 1]]));
  node.removeRegister(register);
  node.version += 1;
  const again = node.addRegister(7, register.key, node.version, 2);
  again.units = 2;
  node.recordWrite(again, node.version, 0);
  receive(messageOf([[node, 2]]));
  assert.deepEqual([updates.at(-1)!.previous.units, updates.at(-1)!.units], [0, 2]);
  assert.equal(keys.find("api", "k")!.registers.length, 1);
});

test("the age of the state is never less than its writer can prove", () => {
  const node = nodeStateOf(A);
  node.asOf = -2_000_000;
  const { receive, copy } = createReplica();
  receive(messageOf([[node, 0]]), 10_000_000, 9_000_000);
  assert.equal(copy().asOf, 7_000_000);
  const digestOf = (version: number, ageUs: number) => {
    const writer = new MessageWriter(new ByteWriter(), headerOf(), ageUs, 1_000);
    writer.digest([Object.assign(nodeStateOf(A), { version })]);
    writer.end(false);
    return writer.bytes.slice();
  };
  receive(digestOf(1, 1_000_000), 10_000_000, 9_500_000);
  assert.equal(copy().asOf, 8_500_000);
  receive(digestOf(2, 0), 10_000_000, 9_500_000);
  assert.equal(copy().asOf, 8_500_000, "a newer copy does not prove the age of this one");
  receive(digestOf(1, 0), 10_000_000, Number.NEGATIVE_INFINITY);
  assert.equal(copy().asOf, 8_500_000, "nor does a message that is no answer");
});

test("the number of instances is bounded: stopped ones make room", () => {
  const { replica, receive } = createReplica();
  const lives = Array.from({ length: 3_000 }, (_, life) => {
    return nodeStateOf(life.toString(16).padStart(16, "1"));
  });
  for (const node of lives) {
    writeRegister(node, { policy: "api", name: "hot" }, { units: 1 });
    receive(messageOf([[node, 0]]));
    const copy = replica.find(node.instance)!;
    copy.asOf = 0;
    copy.isObsolete = true;
  }
  const copy = [...replica.nodes()];
  assert.equal(copy.length, 2_048);
  assert.ok(copy.includes(replica.own));
  assert.ok(replica.find(lives.at(-1)!.instance) !== undefined, "the newest instance is kept");
});

test("the state of a stopped instance is dropped if another one covers the key, and kept otherwise", () => {
  const { replica, receive, keys } = createReplica();
  const nodes = [nodeStateOf(A), nodeStateOf("00000000000000cc")];
  writeRegister(nodes[0]!, { policy: "api", name: "shared" });
  writeRegister(nodes[0]!, { policy: "api", name: "lonely" });
  writeRegister(nodes[1]!, { policy: "api", name: "shared" });
  receive(messageOf(nodes.map((node) => [node, 0] as const)));
  const copy = replica.find(A)!;
  copy.isObsolete = true;
  replica.prune(copy);
  assert.equal(copy.registers.size, 1);
  assert.deepEqual(
    ["shared", "lonely"].map((name) => keys.find("api", name)!.registers.length),
    [1, 1],
  );
  replica.remove(copy);
  assert.equal(keys.find("api", "lonely")!.registers.length, 0);
});

test("if peers have newer state of a node than itself, it sends everything again with higher versions", () => {
  const own = nodeStateOf(A);
  const registers = ["a", "b"].map((name) =>
    writeRegister(own, { policy: "api", name }, { units: 1 }),
  );
  const { updates, receive, copy } = createReplica();
  receive(messageOf([[own, 0]]));
  copy().version = 50;
  updateRegister(registers[0]!, { units: 4 });
  receive(messageOf([[own, 3]]));
  assert.equal(updates.at(-1)!.units, 1, "an older version is ignored");
  own.raiseVersion(50);
  receive(messageOf([[own, 50]]));
  assert.deepEqual([updates.at(-1)!.previous.units, updates.at(-1)!.units], [1, 4]);
  assert.deepEqual(writtenAfter(own, 50).ids, [2, 1]);
});

test("small messages receive turns between the nodes, so that all are sent eventually", () => {
  const { replica } = createReplica();
  const keys = new CountedKeys();
  const other = new Replica(nodeStateOf("00000000000000ff"), keys, () => {});
  for (let index = 0; index < 30; index += 1) {
    const node = nodeStateOf(`${index}`.padStart(16, "c"), "a".repeat(200));
    writeRegister(node, { policy: "api", name: `k${index}` });
    readInto(replica, messageOf([[node, 0]]));
  }
  let messages = 0;
  for (let isComplete = false; !isComplete; messages += 1) {
    assert.ok(messages < 20, `${messages} messages`);
    const writer = new MessageWriter(new ByteWriter(), headerOf(), 0, 1_024);
    writer.digest([]);
    const versions = new Map(
      [...other.nodes()].map(({ instance, version }) => [instance, version]),
    );
    isComplete = replica.writeDeltas(writer, versions, () => true);
    assert.ok(writer.bytes.length < 2_048);
    const read = readMessage(writer.bytes.slice());
    assert.equal(read.isTruncated, !isComplete);
    readInto(other, writer.bytes.slice());
  }
  assert.equal([...other.nodes()].length, 32);
  assert.equal(keys.size, 30);
});

test("a node has left after it announced it, unless it continues to send changes", () => {
  const node = nodeStateOf(A);
  const { receive, copy } = createReplica();
  receive(messageOf([[node, 0]]));
  node.hasLeft = true;
  receive(messageOf([[node, 0]]));
  assert.equal(copy().hasLeft, true, "also from a forged message");
  node.hasLeft = false;
  receive(messageOf([[node, 0]]));
  assert.equal(copy().hasLeft, true, "an older message does not change that");
  writeRegister(node, { policy: "api", name: "k" });
  receive(messageOf([[node, 1]]));
  assert.equal(copy().hasLeft, false);
  node.hasLeft = true;
  node.version += 1;
  receive(messageOf([[node, 2]]));
  assert.equal(copy().hasLeft, true);
});
