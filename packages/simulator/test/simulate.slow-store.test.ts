// Under "hybrid", nodes report each request to a store that is slower than their timeout, and get its denials back.

import assert from "node:assert/strict";
import { calendarWindow, tokenBucket } from "tidegate";
import { simulate } from "tidegate-simulator";
import { test } from "vitest";

test("a quota beside a bucket does not let a flood through distant nodes", async () => {
  const limits = [
    tokenBucket({ capacity: 10, refill: "10/s" }),
    calendarWindow({ limit: 1_000_000, per: "month" }),
  ];
  const { configurations } = await simulate({
    name: "a distant store",
    duration: "20s",
    nodes: { count: 3 },
    network: { latencyMs: 60 },
    traffic: [{ rate: 100, keys: ["a"] }],
    configurations: {
      hybrid: { coordination: "hybrid", limits, timeout: 50, onStoreFailure: "local" },
    },
  });

  const { allowedUnits, idealUnits } = configurations[0]!;
  const ratio = allowedUnits / idealUnits;
  assert.ok(ratio > 0.8 && ratio < 1.25, `the nodes allow ${ratio} times the ideal`);
});
