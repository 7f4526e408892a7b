// A calendar window with `keepPrevious` under gossip.

import assert from "node:assert/strict";
import { test } from "vitest";
import { calendarWindow } from "../../../src/index.ts";
import { createCluster, take } from "./quota-cluster.ts";

test("a reset keeps the previous total on all nodes, and rejects options that would reach only one", async () => {
  const request = { policy: "api", key: "k" };
  const cluster = await createCluster();
  const { limiter } = cluster.nodes[0]!;
  const limits = (startsAt: string) => [
    calendarWindow({ limit: 1_000, per: "day", startsAt, keepPrevious: true }),
  ];

  // Lets the day begin in a minute, so that a period ends during the test.
  const { periodEnd } = (await limiter.usage(request)).limits[0]!;
  const { resetAfterMs } = await limiter.check({ ...request, key: "other" });
  const nowMs = Date.parse(periodEnd!) - resetAfterMs;
  const inAMinute = new Date(nowMs + 60_000).toISOString().slice(11, 19); // HH:MM:SS
  for (const node of cluster.nodes) node.limiter.setPolicy("api", { limits: limits(inAMinute) });

  await take(cluster, 1, 42);
  await cluster.pass(90_000);
  await take(cluster, 1, 5);
  await cluster.pass(5_000);

  await assert.rejects(limiter.reset(request, { limit: "api" }), /limit must .* "gossip"/);
  await assert.rejects(limiter.reset(request, { previous: true }), /previous must .* "gossip"/);

  await limiter.reset(request);
  await cluster.pass(5_000);

  for (const node of cluster.nodes) {
    const { used, previous } = (await node.limiter.usage(request)).limits[0]!;
    assert.equal(used, 0);
    assert.equal(previous, 42);
  }
});
