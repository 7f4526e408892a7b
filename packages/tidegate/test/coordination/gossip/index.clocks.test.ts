// The wall clocks of gossiping nodes may differ, or jump. Messages have ages instead of times, so that must hardly
// matter. Five nodes in virtual time share the bucket "api", and the window "day".

import assert from "node:assert/strict";
import { test } from "vitest";
import { fixedWindow } from "../../../src/index.ts";
import {
  CAPACITY,
  createCluster,
  DAY_LIMIT,
  loadOf,
  POLICIES,
  RATE,
  remainingAt,
  take,
} from "./five-nodes.ts";
import { ask, assertWithinPercent } from "./load.ts";

const MINUTE_US = 60_000_000;
const HOUR_US = 60 * MINUTE_US;

test("clock skew and a clock step do not affect buckets, and hardly affect windows", {
  tags: "long",
}, async () => {
  const skewsUs = [0, 40_000, -250_000, HOUR_US, 7];
  const policies = {
    ...POLICIES,
    minute: { limits: [fixedWindow({ limit: 300, window: "1m" })] },
  };
  const cluster = await createCluster({ policies, skewUs: (node) => skewsUs[node]! });
  const load = loadOf(60);

  await ask(cluster, load, 3_000);
  const before = await ask(cluster, load, 5_000);
  assertWithinPercent(3, before.units, 5 * RATE);

  for (const step of [-2 * HOUR_US, 1.5 * MINUTE_US, 20 * MINUTE_US]) {
    skewsUs[1]! += step;
    const { units } = await ask(cluster, load, 10_000);
    const max = 10 * RATE + CAPACITY;
    assert.ok(units >= 9.5 * RATE && units <= max, `${units} after a step of ${step}`);
  }

  for (let node = 0; node < 5; node += 1)
    await take(cluster, { node, units: 20, policy: "minute" });
  await cluster.pass(500);
  const left = await Promise.all(
    [0, 1, 2, 3, 4].map((node) => remainingAt(cluster, { node, policy: "minute" })),
  );
  // Node 3's clock is an hour ahead, so its windows begin with the others'. Those of node 1 no longer do.
  for (const node of [0, 2, 3, 4]) assert.equal(left[node], 300 - 5 * 20, `${left}`);
});

test("gossip continues after the only clock is stepped back an hour", async () => {
  let stepUs = 0;
  const cluster = await createCluster({ skewUs: () => stepUs, hasSteadyClock: false, nodes: 3 });

  stepUs = -HOUR_US;
  await cluster.pass(500);
  cluster.kill(2);
  await cluster.pass(2_000);

  assert.equal(cluster.nodes[0]!.changes.at(-1)!.peer.state, "unreachable");

  await take(cluster, { node: 0, units: 10 });
  await cluster.pass(500);
  assert.equal(await remainingAt(cluster, { node: 1 }), DAY_LIMIT - 10);
});
