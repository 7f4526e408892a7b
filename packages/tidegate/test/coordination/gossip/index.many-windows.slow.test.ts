// This test has a process of its own, because the nodes of an earlier test may outlive a garbage collection.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { test } from "vitest";
import { slidingWindow } from "../../../src/index.ts";
import { heapUsed } from "../../support/heap-used.ts";
import { askAll, createCluster } from "./quota-cluster.ts";

const bytes = () => heapUsed() + process.memoryUsage().arrayBuffers;

test("keys that stay in use beyond the end of their windows keep the bound in real bytes", {
  tags: "release",
}, async () => {
  const maxBytes = 12_000_000;
  const limits = (["2s", "3s"] as const).map((window) => slidingWindow({ limit: 1_000, window }));
  const cluster = await createCluster({
    policies: { api: { limits } },
    maxBytes,
    interval: "100ms",
  });
  const before = bytes();
  for (let round = 0; round < 60; round += 1) {
    await askAll(cluster, 700, 700 * (round % 10));
    await cluster.pass(100);
  }
  const fill = (bytes() - before) / (cluster.nodes.length * maxBytes);
  assert.ok(fill > 0.7 && fill < 1, `${fill} of the bound`);
});
