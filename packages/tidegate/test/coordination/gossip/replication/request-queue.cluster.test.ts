// Whole nodes in virtual time must not fetch the same counts from several peers. An exchange has three messages: a
// "syn" asks, an "ack" answers, and a "push" returns the counts that the answering node lacks. A node that already
// expects a large answer asks its next peer later, and declines a push in its acks.

import assert from "node:assert/strict";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { ByteWriter } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MessageWriter } from "../../../../src/coordination/gossip/wire/message-writer.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { fixedWindow } from "../../../../src/index.ts";
import { Cluster } from "../cluster.ts";
import { headerOf, nodeStateOf } from "../messages.ts";

/** The versions that a peer claims in its syn. With the second, it has counts that node 0 lacks. */
const NOTHING_NEW = 1;
const FAR_AHEAD = 1_000_000;

const day = { limits: [fixedWindow({ limit: 100, window: "1d" })] };

test("a node queries the second peer of a round as soon as the first has answered", async () => {
  const cluster = new Cluster({ policies: { day }, nodes: 3, random: createSeededRandom(3) });
  await cluster.pass(1_000);
  const askedAt: number[] = [];
  cluster.sent = (from, _to, message) => {
    const isSyn = message[3] === 0; // The fourth byte is the kind of the message.
    if (from === "node-0" && isSyn) askedAt.push(cluster.time.nowUs);
  };

  for (let round = 0; round < 100; round += 1) {
    for (const node of [0, 1, 2]) await cluster.ask(node, "day", `key:${round}`);
    await cluster.pass(20);
  }

  const gaps = askedAt.slice(1).map((at, index) => at - askedAt[index]!);
  assert.ok(gaps.length >= 30, `${gaps.length}`);
  // A request follows either the answer to the previous one, or the start of the next round of 100 ms.
  assert.deepEqual(
    gaps.filter((us) => us > 10_000 && us < 80_000),
    [],
  );
});

/** Creates two regions that have exchanged everything, and a function that returns the first node's responses. */
async function createAnswering() {
  const region = (node: number) => (node === 3 ? "us" : "eu");
  const cluster = new Cluster({
    policies: { day },
    nodes: 4,
    random: createSeededRandom(3),
    region,
    interval: "1s",
  });
  await cluster.pass(10_000);
  // Enough for a large message. At the full size, more than fits into one.
  for (let key = 0; key < sized(6_000, 1_500); key += 1) await cluster.ask(1, "day", `key:${key}`);
  await cluster.pass(1_150);

  let sent: Uint8Array[] = [];
  cluster.sent = (from, _to, message) => {
    if (from === "node-0") sent.push(message.slice());
  };
  /** Delivers a syn to node 0, in the name of a peer. Returns the kinds of messages in response. */
  const askFrom = (
    node: number,
    version: number,
    instance = cluster.nodes[node]!.status().instance,
  ) => {
    const { address } = cluster.nodes[node]!;
    const header = headerOf({ instance, address, region: region(node), to: "node-0" });
    const writer = new MessageWriter(new ByteWriter(), header, 0, 1_000);
    const asking = nodeStateOf(instance, address);
    asking.version = version;
    writer.digest([asking]);
    writer.end();
    sent = [];
    cluster.deliver("node-0", writer.bytes);
    const headers = sent.map((message) => readMessage(message).header!);
    return headers.map(({ kind, declinesPush }) => (declinesPush ? `${kind}, no push` : kind));
  };
  return { cluster, askFrom };
}

test("while a better informed peer is expected to answer, others are asked not to send the same state", async () => {
  const { cluster, askFrom } = await createAnswering();

  assert.deepEqual(askFrom(1, NOTHING_NEW), ["ack"]);
  assert.deepEqual(
    askFrom(1, FAR_AHEAD),
    ["ack"],
    "no answer is due from a node without newer counts",
  );
  assert.deepEqual(askFrom(2, FAR_AHEAD), ["ack, no push"]);

  // The expected push has timed out by then. Node 3 is the one in the other region.
  await cluster.pass(510);
  assert.deepEqual(askFrom(3, FAR_AHEAD), ["ack"]);
  assert.deepEqual(askFrom(2, NOTHING_NEW), ["ack"], "nodes of other regions may still push");
});

test("a new peer is queried, and does not need to send the same state again", async () => {
  const { askFrom } = await createAnswering();
  const newInstance = "00000000000000ff";

  assert.deepEqual(askFrom(1, NOTHING_NEW, newInstance), ["syn", "ack, no push"]);
});

test("a large state is sent to each node about once, even over slow links", {
  tags: "long",
}, async () => {
  const keys = 2_000;
  const receivers = 4;
  for (const latencyUs of [1_000, 10_000, 20_000]) {
    const cluster = new Cluster({ policies: { day }, nodes: 5, random: createSeededRandom(3) });
    Object.assign(cluster.weather, { latencyUs });
    await cluster.pass(1_000);

    let sentRegisters = 0;
    cluster.sent = (_from, _to, message) => {
      for (const { registers } of readMessage(message).deltas) sentRegisters += registers.length;
    };
    const changeAllKeys = async (rounds: number) => {
      for (let round = 0; round < rounds; round += 1) {
        for (let key = 0; key < keys; key += 1) await cluster.ask(key % 5, "day", `key:${key}`);
        await cluster.pass(100);
      }
    };

    // The first five rounds only warm up.
    await changeAllKeys(5);
    sentRegisters = 0;
    await changeAllKeys(10);

    const copiesPerReceiver = sentRegisters / (10 * keys * receivers);
    assert.ok(
      copiesPerReceiver > 0.6 && copiesPerReceiver < 1.1,
      `${latencyUs} us: ${copiesPerReceiver}`,
    );
  }
});
