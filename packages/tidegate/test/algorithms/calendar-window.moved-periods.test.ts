// If the start of a calendar window moves, each unit ends with its own period, also under hybrid and gossip.

import assert from "node:assert/strict";
import { calendarWindow } from "tidegate";
import { test } from "vitest";
import { createSeededRandom } from "../../../simulator/src/world/seeded-random.ts";
import { Cluster } from "../coordination/gossip/cluster.ts";
import { createHybridNodes } from "../coordination/hybrid/hybrid-nodes.ts";

/** Both tests begin at midnight. The old period ends after 20 s, and a new one begins after 10 s. */
const from = (second: number) => ({
  limits: [calendarWindow({ name: "quota", limit: 9, per: "day", startsAt: `00:00:${second}` })],
});

test("under hybrid, used units end with their own period", async () => {
  const { limiters, allowed, timer, close } = createHybridNodes(from(20).limits, {}, { count: 2 });
  assert.equal(await allowed(6), 6);

  for (const limiter of limiters) limiter.setPolicy("api", from(10));
  assert.equal(await allowed(1), 1);

  // At 15 s, the six units of the old period still count. The one from after the change has ended.
  await timer.advanceMs(15_000);
  assert.equal(await allowed(9, "k", 1), 3);

  // At 21 s, those six have ended too.
  await timer.advanceMs(6_000);
  assert.equal(await allowed(12, "k", 1), 6);
  await close();
});

test("under gossip, used units end with their own period", async () => {
  const random = createSeededRandom(17);
  const startUs = Date.UTC(2026, 0, 1) * 1_000;
  const cluster = new Cluster({ policies: { api: from(20) }, nodes: 2, random, startUs });
  /** Takes a unit on one node, lets the time pass, and returns the remaining units on each node. */
  const leftAfter = async (node: number, ms: number) => {
    assert.equal(await cluster.ask(node, "api", "k", 1), 1);
    await cluster.pass(ms);
    const peeks = cluster.nodes.map((one) =>
      one!.limiter.peek({ policy: "api", key: "k", cost: 0 }),
    );
    return (await Promise.all(peeks)).map(({ remaining }) => remaining);
  };

  await cluster.pass(1_000);
  assert.deepEqual(await leftAfter(0, 1_000), [8, 8]);

  for (const node of cluster.nodes) node!.limiter.setPolicy("api", from(10));
  assert.deepEqual(await leftAfter(1, 13_000), [8, 8], "at 15 s, the second unit has ended");
  assert.deepEqual(await leftAfter(0, 1_000), [7, 7]);
  assert.deepEqual(await leftAfter(1, 5_000), [7, 7], "at 21 s, the first unit has ended");
  assert.deepEqual(await leftAfter(0, 1_000), [6, 6]);
});
