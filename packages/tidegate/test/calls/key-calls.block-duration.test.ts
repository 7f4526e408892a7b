// block takes its time in every form of a Retry-After.

import assert from "node:assert/strict";
import { test } from "node:test";
import { tokenBucket } from "tidegate";
import { createTestLimiter } from "../support/test-limiter.ts";

const request = { policy: "api", key: "k" };
const NOW_MS = Date.UTC(2026, 9, 21, 7, 28);
// A date without a zone must not be read as local time.
process.env.TZ = "Asia/Tokyo";

function create() {
  const { limiter, clock } = createTestLimiter({
    api: { limits: [tokenBucket({ capacity: 5, refill: "1/s" })] },
  });
  clock.setUs(1_000 * NOW_MS);
  return limiter;
}

for (const [duration, ms] of [
  [1_000 * 2.007, 2_007],
  [0.2, 1],
  ["2.007", 2_007],
  ["2.0071", 2_008],
  ["2d", 172_800_000],
  ["172800", 172_800_000],
  ["9".repeat(30), 36_500 * 86_400_000],
  ["Wed, 21 Oct 2026 07:30:00 GMT", 120_000],
  ["Wednesday, 21-Oct-26 07:30:00 GMT", 120_000],
  ["Wed Oct 21 07:30:00 2026", 120_000],
  ["0", 0],
  [0, 0],
  [-3, 0],
  ["Wed, 21 Oct 2026 07:27:00 GMT", 0],
] as const) {
  test(`a block for ${JSON.stringify(duration)} lasts ${ms} ms`, async () => {
    const limiter = create();
    await limiter.block(request, duration);
    assert.equal((await limiter.check(request)).retryAfterMs, ms);
  });
}

test("a block without a valid time is rejected", async () => {
  for (const duration of ["", "soon", "May 5", "-1", "1,5", Number.NaN, null])
    await assert.rejects(create().block(request, duration as never), { field: "duration" });
});
