import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { compileWithoutNode } from "tidegate/internal/options";
import { quotaLimits } from "tidegate-envoy-quota";
import { test } from "vitest";

const bucket = tokenBucket({ capacity: 10, refill: "100/s" });

test("several limits become one bucket with the smallest size and the lowest rate; soft ones are left out", () => {
  const limits = [
    bucket,
    fixedWindow({ limit: 600, window: "1m" }),
    fixedWindow({ limit: 1, window: "1h", soft: true }),
  ];
  const limitOf = quotaLimits(compileWithoutNode("api", { limits }));

  assert.deepEqual(limitOf("a", 0), { capacity: 10, perSecond: 10 });
});

test("a block ends with its override", () => {
  const until = 1_800_000_000_000;
  const limitOf = quotaLimits(
    compileWithoutNode("api", {
      limits: [bucket],
      overrides: [{ key: "a", blocked: true, until }],
    }),
  );
  const rateAt = (ms: number) => limitOf("a", 1_000 * ms).perSecond;

  assert.equal(rateAt(until - 1), 0);
  assert.equal(rateAt(until), 100);
});
