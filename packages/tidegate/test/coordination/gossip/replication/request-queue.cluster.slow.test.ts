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
/** After this time, a node no longer waits for a push. */
const PUSH_TIMEOUT_MS = 500;
const NODE_IN_OTHER_REGION = 3;

const day = { limits: [fixedWindow({ limit: 100, window: "1d" })] };

test("a node queries the second peer of a round as soon as the first has answered", async () => {
  const cluster = new Cluster({ policies: { day }, nodes: 3, random: createSeededRandom(3) });
  await cluster.pass(1_000);
  const askedAt: number[] = [];
  cluster.sent = (from, _to, message) => {
    const isSyn = readMessage(message).header.kind === "syn";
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

const regionOf = (node: number) => (node === NODE_IN_OTHER_REGION ? "us" : "eu");

/** Creates four nodes that have just exchanged a large state, so node 0 expects large answers. */
async function createBusyCluster(): Promise<Cluster> {
  const random = createSeededRandom(3);
  const cluster = new Cluster({
    policies: { day },
    nodes: 4,
    random,
    region: regionOf,
    interval: "1s",
  });
  await cluster.pass(10_000);

  for (let key = 0; key < sized(6_000, 1_500); key += 1) await cluster.ask(1, "day", `key:${key}`);
  const roundAndItsAnswersMs = 1_000 + 150;
  await cluster.pass(roundAndItsAnswersMs);
  return cluster;
}

interface Syn {
  readonly from: number;
  readonly version: number;
  /** The id of the sender's run; left out, the real one. */
  readonly instance?: string;
}

/** Delivers a forged syn to node 0. Returns the kinds of the messages that it sends in response. */
function deliverSyn(cluster: Cluster, syn: Syn): string[] {
  const { address, status } = cluster.nodes[syn.from]!;
  const { instance = status().instance } = syn;
  const header = headerOf({ instance, address, region: regionOf(syn.from), to: "node-0" });
  const writer = new MessageWriter(new ByteWriter(), header, 0, 1_000);
  const sender = nodeStateOf(instance, address);
  sender.version = syn.version;
  writer.digest([sender]);
  writer.end();

  const responses: string[] = [];
  cluster.sent = (from, _to, message) => {
    if (from !== "node-0") return;
    const { kind, declinesPush } = readMessage(message).header;
    responses.push(declinesPush ? `${kind}, no push` : kind);
  };
  cluster.deliver("node-0", writer.bytes);
  cluster.sent = undefined;
  return responses;
}

test("a node that expects no counts from one peer accepts a push from the next", async () => {
  const cluster = await createBusyCluster();

  assert.deepEqual(deliverSyn(cluster, { from: 1, version: NOTHING_NEW }), ["ack"]);
  assert.deepEqual(deliverSyn(cluster, { from: 1, version: FAR_AHEAD }), ["ack"]);
});

test("a node that expects a push declines others, unless it has timed out or is from another region", async () => {
  const cluster = await createBusyCluster();
  deliverSyn(cluster, { from: 1, version: NOTHING_NEW });

  deliverSyn(cluster, { from: 1, version: FAR_AHEAD });
  assert.deepEqual(deliverSyn(cluster, { from: 2, version: FAR_AHEAD }), ["ack, no push"]);

  await cluster.pass(PUSH_TIMEOUT_MS + 10);
  assert.deepEqual(deliverSyn(cluster, { from: NODE_IN_OTHER_REGION, version: FAR_AHEAD }), [
    "ack",
  ]);
  assert.deepEqual(deliverSyn(cluster, { from: 2, version: NOTHING_NEW }), ["ack"]);
});

test("a node sends a new peer a syn, and so declines its push", async () => {
  const cluster = await createBusyCluster();

  const responses = deliverSyn(cluster, {
    from: 1,
    version: NOTHING_NEW,
    instance: "00000000000000ff",
  });

  assert.deepEqual(responses, ["syn", "ack, no push"]);
});

test("a large state is sent to each node about once, even over slow links", {
  tags: "release",
}, async () => {
  const keys = 2_000;
  const receivers = 4;
  for (const latencyUs of [1_000, 10_000, 20_000]) {
    const cluster = new Cluster({ policies: { day }, nodes: 5, random: createSeededRandom(3) });
    cluster.weather.latencyUs = latencyUs;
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
