// reset and block take one exact key, and warn if it looks like a pattern.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../support/test-limiter.ts";

const WARNS = {
  "10.*": true,
  "*": true,
  "10.0.0.0/8": true,
  "2001:db8::/64": false,
  "10.0.0.2": false,
};

for (const [key, warns] of Object.entries(WARNS)) {
  test(`reset and block change only the key ${key}, ${warns ? "with" : "without"} a warning`, async () => {
    const codes: string[] = [];
    const { limiter, clock } = createTestLimiter(
      { api: { limits: [tokenBucket({ capacity: 1, refill: "1/d" })] } },
      { telemetry: { onWarning: ({ code }) => void codes.push(code) } },
    );
    const request = { policy: "api", key };
    const checkBoth = async () => {
      const [exact, other] = await limiter.checkEach([request, { policy: "api", key: "10.0.0.1" }]);
      return { exactAllowed: exact?.allowed, otherAllowed: other?.allowed };
    };
    const expected = warns ? ["TIDEGATE_EXACT_KEY"] : [];

    await limiter.block(request, "1m");
    assert.deepEqual(await checkBoth(), { exactAllowed: false, otherAllowed: true });
    assert.deepEqual(codes.splice(0), expected);

    // The block has ended. The other key has used its only unit of the day.
    clock.advanceMs(3_600_000);
    assert.deepEqual(await checkBoth(), { exactAllowed: true, otherAllowed: false });
    assert.equal(codes.length, 0);

    await limiter.reset(request);
    await limiter.reset(request);
    assert.deepEqual(await checkBoth(), { exactAllowed: true, otherAllowed: false });
    assert.deepEqual(codes, expected);
  });
}
