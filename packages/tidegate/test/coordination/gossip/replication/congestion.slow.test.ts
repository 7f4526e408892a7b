// A node that was stalled or restarted must catch up with many counts. On a link of bounded bandwidth, large answers
// then queue up, and further requests for the same counts would keep that queue long. Gossip must recover while the
// traffic goes on.
//
// Three nodes in virtual time have a quota of 1,000 units for each key. The key "early" is used only at the start.
// @module-tag release

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Cluster } from "../cluster.ts";
import { createCluster, remaining } from "../quota-cluster.ts";

const KEYS = 5_000;
/** About five times the traffic that a node receives in these tests. */
const BYTES_PER_SECOND = 64_000;
/** The HTTP transport gives up on a message after this time. */
const TIMEOUT_US = 2_000_000;
const INTERVAL_US = 100_000;

/** Makes the messages to each node queue for its link. Returns a list that receives the delay of each message. */
function limitBandwidth(cluster: Cluster): number[] {
  const { time } = cluster;
  const busyUntil = new Map<string, number>();
  const delaysUs: number[] = [];

  // These links replace the cluster's own network.
  cluster.weather.blocks = () => true;
  cluster.sent = (_from, to, message) => {
    const startsAt = Math.max(time.nowUs, busyUntil.get(to) ?? 0);
    if (startsAt - time.nowUs > TIMEOUT_US) return;

    const arrivesAt = startsAt + Math.ceil((1_000_000 * message.length) / BYTES_PER_SECOND);
    busyUntil.set(to, arrivesAt);
    delaysUs.push(arrivesAt - time.nowUs);
    time.at(arrivesAt, () => cluster.deliver(to, message));
  };
  return delaysUs;
}

/** Sends 500 requests a second, for one key after another, to the nodes that are awake. */
async function sendTraffic(cluster: Cluster, { seconds }: { seconds: number }): Promise<void> {
  for (let request = 0; request < 500 * seconds; request += 1) {
    const node = request % cluster.nodes.length;
    if (!cluster.nodes[node]!.isAsleep) await cluster.ask(node, "api", `k${request % KEYS}`);
    if (request % 25 === 0) await cluster.pass(50);
  }
}

const FAULTS = {
  async stall(cluster: Cluster) {
    const node = cluster.nodes[1]!;
    node.isAsleep = true;
    await sendTraffic(cluster, { seconds: 10 });
    cluster.wake(node);
  },
  async restart(cluster: Cluster) {
    cluster.kill(1);
    cluster.start(1);
  },
};

for (const [name, causeFault] of Object.entries(FAULTS)) {
  const tags = name === "restart" ? "release" : [];

  test(`after a ${name}, a node gets all counts, and messages arrive within a round again`, {
    tags,
  }, async () => {
    const cluster = await createCluster({ interval: "100ms" });
    const delaysUs = limitBandwidth(cluster);
    await cluster.ask(0, "api", "early", 7);
    await sendTraffic(cluster, { seconds: 40 });

    await causeFault(cluster);
    await sendTraffic(cluster, { seconds: 30 });
    assert.deepEqual(
      await remaining(cluster, "early"),
      [993, 993, 993],
      "the 7 units count everywhere",
    );

    delaysUs.length = 0;
    await sendTraffic(cluster, { seconds: 3 });
    const longestUs = Math.max(...delaysUs);
    assert.ok(longestUs > 0 && longestUs < INTERVAL_US, `a message took ${longestUs} µs`);
  });
}
