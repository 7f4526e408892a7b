// A fuzz of the peer protocol: no message may make a node throw, hang or fill its memory. Afterwards the nodes must
// still decide, and count each other's units.
//
// Each test records the messages of three working nodes. It then delivers random bytes, damaged or repeated copies of
// these messages, or well-formed lies. A node counts a message as "received" or "rejected". With a secret, all messages
// are signed.

import assert from "node:assert/strict";
import { SEED } from "tidegate-test-support/seed";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { below, createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { CountedKey } from "../../../src/coordination/gossip/counts/counted-key.ts";
import { MAX_SENT_UNITS } from "../../../src/coordination/gossip/wire/bytes.ts";
import {
  KINDS,
  MAGIC,
  MAX_VERSION,
  MESSAGE_VERSION,
} from "../../../src/coordination/gossip/wire/layout.ts";
import type { Header } from "../../../src/coordination/gossip/wire/message.ts";
import { readMessage } from "../../../src/coordination/gossip/wire/read-message.ts";
import { fixedWindow, slidingWindow, tokenBucket } from "../../../src/index.ts";
import type { Random } from "../../../src/ports/random.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { headerOf, messageOf, nodeStateOf, writeRegister } from "./messages.ts";

const policies = {
  api: {
    limits: [
      tokenBucket({ capacity: 100, refill: "100/s" }),
      slidingWindow({ limit: 200, window: "1m" }),
      fixedWindow({ limit: 500, window: "1h" }),
    ],
  },
  login: { limits: [fixedWindow({ limit: 100, window: "1d" })] },
  hot: { limits: [tokenBucket({ capacity: 20, refill: "20/s" })], partition: "share" as const },
};

const SECRET = "a secret of the cluster";

/** The deliveries of each run with random bytes or damaged messages. */
const ATTEMPTS = 3_000;
/** Random bytes may happen to be a message, and flipped bits may spell new keys. */
const MAX_VALID_BY_CHANCE = 100;
const MAX_KEYS_BY_CHANCE = 20_000;

interface TargetOptions {
  /** From 1. Each test has its own, which shifts the seed of the whole run. */
  readonly seed: number;
  readonly secret?: string | undefined;
  readonly interval?: string;
}

/** Returns three nodes that were in use for a while, the messages that they sent, and node 0 as the one to attack. */
async function createTarget({ seed, secret, interval = "100ms" }: TargetOptions) {
  const random = createSeededRandom(SEED + seed - 1);
  const cluster = new Cluster({
    policies,
    nodes: 3,
    random,
    interval,
    ...(secret === undefined ? {} : { secret: () => secret }),
  });

  const messages: Uint8Array[] = [];
  cluster.sent = (_from, _to, message) => {
    if (messages.length < 500) messages.push(message.slice());
  };
  for (let round = 0; round < 20; round += 1) {
    for (const node of [0, 1, 2]) {
      await cluster.ask(node, "api", `user:${below(random, 20)}`, 3);
      // A lone surrogate, which UTF-8 cannot encode.
      await cluster.ask(node, "hot", "k\ud800", 2);
    }
    await cluster.pass(100);
  }
  cluster.sent = undefined;
  return { cluster, messages, random, node: cluster.nodes[0]! };
}

/** Waits for the next message of a node, and returns a header that echoes its timestamp, as a real answer does. */
async function forgeAnswerHeader(
  cluster: Cluster,
  node: ClusterNode,
  fields: Partial<Header> = {},
) {
  let echo = 0;
  cluster.sent = (from, _to, message) => {
    if (from === node.address) echo = readMessage(message).header.timestamp;
  };
  while (echo === 0) await cluster.pass(100);
  cluster.sent = undefined;
  return headerOf({ kind: "push", echo, ...fields });
}

/** Checks that all nodes decide, and count each other's allowed requests. */
async function assertUsable(cluster: Cluster): Promise<void> {
  await cluster.pass(2_000);
  for (const node of cluster.nodes) assert.equal(node.status().joined, true);

  const allowed = await cluster.ask(1, "login", "fresh", 30);
  await cluster.pass(20_000);
  const answer = await cluster.nodes[2]!.limiter.peek({ policy: "login", key: "fresh", cost: 0 });
  assert.ok(allowed >= 30, `${allowed} allowed`);
  assert.equal(answer.remaining, 100 - allowed);
  assertNoBrokenNumber(cluster.nodes[0]!);
}

/** NaN and Infinity appear in JSON as words inside a string, or else as null. The latter is sought before each lag. */
function assertNoBrokenNumber(node: ClusterNode): void {
  const json = JSON.stringify(node.status());
  assert.doesNotMatch(json, /NaN|Infinity/);
  assert.doesNotMatch(json, /null,"lag/);
}

function flipBit(bytes: Uint8Array, random: Random): void {
  bytes[below(random, bytes.length)]! ^= 1 << below(random, 8);
}

function countMessages(node: ClusterNode, direction: "received" | "rejected"): number {
  return node.messages.filter((message) => message.direction === direction).length;
}

const DAMAGES = ["truncate", "join", "flip", "flip"] as const;

/** Returns a damaged copy of a random message. */
function drawDamaged(
  messages: readonly Uint8Array[],
  damage: (typeof DAMAGES)[number],
  random: Random,
): Uint8Array {
  const bytes = messages[below(random, messages.length)]!.slice();
  const appended = messages[below(random, messages.length)]!;
  if (damage === "truncate") return bytes.subarray(0, below(random, bytes.length));
  if (damage === "join") return new Uint8Array([...bytes, ...appended.subarray(below(random, 40))]);

  for (let flips = 0; flips < 1 + below(random, 4); flips += 1) flipBit(bytes, random);
  return bytes;
}

// Noise and damage

test("random bytes are rejected, with and without a secret", { tags: "release" }, async () => {
  for (const secret of [undefined, SECRET]) {
    const { cluster, random, node } = await createTarget({ seed: 1, secret });
    node.messages.length = 0;

    for (let time = 0; time < ATTEMPTS; time += 1) {
      const bytes = Uint8Array.from({ length: below(random, 200) }, () => below(random, 256));
      // Half of them begin as messages do, so that more than their first bytes is read.
      if (time % 2 === 0)
        bytes.set([...MAGIC, MESSAGE_VERSION, time % KINDS.length].slice(0, bytes.length));
      cluster.deliver(node.address, bytes);
    }

    assert.equal(countMessages(node, "rejected") + countMessages(node, "received"), ATTEMPTS);
    assert.ok(countMessages(node, "rejected") > ATTEMPTS - MAX_VALID_BY_CHANCE);
    if (secret !== undefined) assert.equal(countMessages(node, "received"), 0);
    await assertUsable(cluster);
  }
});

test("corrupted, truncated, joined or repeated messages crash no node", {
  tags: "release",
}, async () => {
  for (const seed of [2, 3, 4]) {
    const { cluster, messages, random, node } = await createTarget({ seed });
    const before = node.status().keys;
    node.messages.length = 0;

    for (let time = 0; time < ATTEMPTS; time += 1) {
      const damage = DAMAGES[time % DAMAGES.length]!;
      cluster.deliver(node.address, drawDamaged(messages, damage, random));
      if (time % 100 === 0) await cluster.pass(10);
    }

    assert.ok(countMessages(node, "rejected") > ATTEMPTS / 3);
    assert.ok(node.status().keys < before + MAX_KEYS_BY_CHANCE, `${node.status().keys} keys`);
    await assertUsable(cluster);
  }
});

test("a corrupted line in its saved file crashes no node", async () => {
  const { cluster, random } = await createTarget({ seed: 11 });
  // A saved line of gossip has two words and a message in base64. Other lines are JSON arrays.
  const lines = cluster.nodes[0]!.save()
    .filter((line) => !line.startsWith("["))
    .map((line) => line.split(" "));

  for (let time = 0; time < sized(2_000, 100); time += 1) {
    const [firstWord, secondWord, message] = lines[below(random, lines.length)]!;
    const bytes = Buffer.from(message!, "base64");
    for (let flips = 0; flips < 2; flips += 1) flipBit(bytes, random);

    cluster.kill(0);
    const { save } = cluster.start(0, [`${firstWord} ${secondWord} ${bytes.toString("base64")}`]);
    for (let key = 0; key < 20; key += 1) await cluster.ask(0, "api", `user:${key}`);
    // Nothing is asserted: loading, deciding and saving must not throw.
    save();
  }
});

test("a signed message cannot be altered", async () => {
  const { cluster, messages, random, node } = await createTarget({ seed: 5, secret: SECRET });
  node.messages.length = 0;

  for (let time = 0; time < ATTEMPTS; time += 1) {
    const bytes = messages[below(random, messages.length)]!.slice();
    flipBit(bytes, random);
    cluster.deliver(node.address, bytes);
  }

  assert.equal(countMessages(node, "received"), 0);
  assert.equal(countMessages(node, "rejected"), ATTEMPTS);
  await assertUsable(cluster);
});

// Replays

test("repeated old messages change nothing", async () => {
  const { cluster, messages, random, node } = await createTarget({ seed: 6, secret: SECRET });
  await cluster.ask(0, "api", "user:1", 40);
  await cluster.pass(500);
  const remaining = async () => {
    const answer = await node.limiter.peek({ policy: "api", key: "user:1", cost: 0 });
    return answer.remaining;
  };
  const before = await remaining();

  for (let time = 0; time < 2_000; time += 1) {
    cluster.deliver(node.address, messages[below(random, messages.length)]!);
  }

  assert.equal(await remaining(), before);
  await assertUsable(cluster);
});

test("messages recorded before all nodes restarted change nothing", async () => {
  const { cluster, messages } = await createTarget({ seed: 10, secret: SECRET });
  cluster.sent = (_from, _to, message) => void messages.push(message.slice());
  assert.equal(await cluster.ask(0, "login", "user:1", 30), 30);
  await cluster.pass(500);
  cluster.sent = undefined;

  for (const index of [0, 1, 2]) cluster.kill(index);
  for (const index of [0, 1, 2]) cluster.start(index);
  // Also while the nodes join: a recorded answer must not end that.
  for (const delay of [0, 5_000]) {
    await cluster.pass(delay);
    for (const { address } of cluster.nodes) {
      for (const message of messages) cluster.deliver(address, message);
    }
  }

  assert.equal(cluster.nodes[0]!.status().keys, 0);
  const answer = await cluster.nodes[0]!.limiter.peek({ policy: "login", key: "user:1", cost: 0 });
  assert.equal(answer.remaining, 100);
  await assertUsable(cluster);
});

// Lies

test("a peer that sends false units blocks a key for at most the time of a refill", async () => {
  const { cluster, node } = await createTarget({ seed: 7 });
  const liar = nodeStateOf("00000000000000ff", "liar:1");
  const header = await forgeAnswerHeader(cluster, node);
  cluster.deliver(node.address, messageOf([[liar, 0]], 0, header));

  for (const units of [MAX_SENT_UNITS, -MAX_SENT_UNITS, MAX_SENT_UNITS]) {
    for (const policy of ["api", "hot"]) {
      const windows = [{ startedAt: 0, present: MAX_SENT_UNITS, before: MAX_SENT_UNITS }];
      const from = liar.version;
      // One level for each limit of the policy.
      const levels = new Uint8Array(policy === "api" ? 3 : 1).fill(255);
      writeRegister(liar, new CountedKey(policy, "victim"), {
        units,
        levels,
        demand: 255,
        windows,
      });
      cluster.deliver(node.address, messageOf([[liar, from]], 0, header));
    }
  }

  assert.equal(await cluster.ask(0, "hot", "victim"), 0, "the false units count, once");
  await cluster.pass(4_000);
  assert.equal(await cluster.ask(0, "hot", "victim"), 1);
  await assertUsable(cluster);
});

test("a peer that sends false state of another node silences it only for a moment", async () => {
  const { cluster } = await createTarget({ seed: 8 });
  const [victim] = cluster.nodes;
  const { instance, address } = victim!.status();
  const forged = nodeStateOf(instance, address);
  // The peers now take the victim's real writes for old ones, until it jumps past this version.
  forged.version = 1_000_000;
  for (const other of [1, 2]) {
    const header = await forgeAnswerHeader(cluster, cluster.nodes[other]!);
    cluster.deliver(`node-${other}`, messageOf([[forged, 0]], 0, header));
  }
  await cluster.pass(500);

  const allowed = await cluster.ask(0, "api", "again", 60);
  await cluster.pass(100);
  const answer = await cluster.nodes[1]!.limiter.peek({ policy: "api", key: "again", cost: 0 });
  assert.ok(allowed > 20 && answer.remaining < 100, `${allowed}, ${answer.remaining} remain`);

  // The same with a version above any that a node reaches.
  const huge = nodeStateOf(instance, address);
  huge.version = 2 * MAX_VERSION;
  const header = await forgeAnswerHeader(cluster, cluster.nodes[1]!);
  cluster.deliver("node-1", messageOf([[huge, 0]], 0, header));
  await cluster.pass(500);
  await assertUsable(cluster);
});

test("any number of unknown nodes, keys and policies takes bounded memory", {
  tags: "release",
}, async () => {
  const { cluster, node } = await createTarget({ seed: 9, interval: "5s" });
  const { echo } = await forgeAnswerHeader(cluster, node);
  const before = node.status().keys;

  const strangers = 800;
  for (let index = 0; index < strangers; index += 1) {
    const liar = nodeStateOf(index.toString(16).padStart(16, "0"), `stranger-${index}:1`);
    writeRegister(liar, new CountedKey(`policy-${index}`, `key-${index}`), { units: 5 });
    const { instance, address } = liar;
    const header = headerOf({ kind: "ack", instance, address, echo });
    cluster.deliver(node.address, messageOf([[liar, 0]], 0, header));
  }

  const { keys, peers } = node.status();
  assert.equal(keys, before + strangers, "the nodes were accepted");
  assert.ok(Math.max(keys, peers.length) < strangers + 100, `${keys} keys, ${peers.length} peers`);

  await cluster.pass(200_000);
  // Only the keys of the set-up may be left.
  assert.ok(node.status().keys <= 40, `${node.status().keys} keys`);
  await assertUsable(cluster);
});
