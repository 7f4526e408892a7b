// The contract of every store for a limit of 0.
//
// Such a limit shuts a plan out of one unit, here "images", while calls without that unit go on. Its denial has no time
// to retry, starts no block, and leaves the count that the key has under a larger limit.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  denialProblem,
  fixedWindow,
  rateLimitHeaders,
  slidingLog,
  slidingWindow,
} from "tidegate";
import { test } from "vitest";
import { AGES, type OpenLimiter, policiesOf } from "./contract-policies.ts";

const IMAGES = { name: "images", unit: "images" };
const CALLS = fixedWindow({ name: "calls", limit: 100, window: AGES });
/** The denial of a cost that can never fit. */
const NEVER_FITS = {
  allowed: false,
  limitName: "images",
  limit: 0,
  remaining: 0,
  retryAfterMs: null,
};
const month = (limit: number) => calendarWindow({ ...IMAGES, limit, per: "month" });
const ALGORITHMS = [
  month,
  (limit: number) => fixedWindow({ ...IMAGES, limit, window: AGES }),
  (limit: number) => slidingWindow({ ...IMAGES, limit, window: AGES }),
  (limit: number) => slidingLog({ ...IMAGES, limit, window: AGES }),
  (limit: number) => concurrency({ ...IMAGES, limit, ttl: "1h" }),
];

/** @param suite separates the policies of stores that share a server. */
export function zeroLimitContract(open: OpenLimiter, suite: number): void {
  const limiterOf = policiesOf(open, `zero${suite}`);

  for (const imageLimit of ALGORITHMS) {
    test(`a limit of 0 denies only its unit, and keeps the count: ${imageLimit(0).algorithm}`, async () => {
      const free = [imageLimit(0), CALLS];
      const { limiter, policy, request } = limiterOf([imageLimit(5), CALLS], {
        plans: { free },
        blockFor: "1h",
      });
      const image = { ...request, cost: { images: 1 } };
      await limiter.reserve(image);

      // The limit of 0 comes from a plan, from the request, and then from an override.
      for (const choice of [{ plan: "free" }, { limits: free }]) {
        assert.partialDeepStrictEqual(await limiter.reserve({ ...image, ...choice }), NEVER_FITS);
        assert.partialDeepStrictEqual(
          await limiter.schedule({ ...image, ...choice }, () => assert.fail()),
          NEVER_FITS,
        );

        const withoutImages = await limiter.reserve({ ...request, ...choice, cost: { images: 0 } });
        assert.partialDeepStrictEqual(withoutImages, {
          allowed: true,
          limitName: "calls",
          nearLimit: false,
        });
      }

      limiter.setOverride(policy, request.key, { limits: [imageLimit(0)] });
      assert.partialDeepStrictEqual(await limiter.reserve(image), NEVER_FITS);

      limiter.setOverride(policy, request.key, undefined);
      const { limits } = await limiter.peek(image);
      // One image was reserved, and two further calls had none.
      assert.partialDeepStrictEqual(limits, [{ remaining: 5 - 1 }, { remaining: 100 - 3 }]);
    });
  }

  test("a limit of 0 is not reported as a block, and takes a grant", async () => {
    const { limiter, policy, request } = limiterOf([month(0)]);
    const denial = await limiter.check(request);

    assert.deepEqual(rateLimitHeaders(denial, limiter.describe(policy)), {
      // The quota (q) is 0, the window (w) has 31 days, and nothing remains (r).
      "RateLimit-Policy": '"images";q=0;w=2678400',
      RateLimit: '"images";r=0',
      "X-Should-Retry": "false",
    });
    assert.doesNotMatch(denialProblem(denial).detail, /blocked/);
    assert.partialDeepStrictEqual(await limiter.usage(request), {
      blocked: false,
      limits: [{ limit: 0, used: 0 }],
    });

    const trial = {
      ...request,
      grants: [limiter.prepareGrant(request, { id: "trial", units: 1 })],
    };
    assert.partialDeepStrictEqual(await limiter.check(trial), { allowed: true, limit: 1 });
    assert.equal((await limiter.check(trial)).allowed, false);
  });

  test("a soft limit of 0 flags and counts every unit", async () => {
    const { limiter, request } = limiterOf([{ ...month(0), soft: true }]);
    assert.partialDeepStrictEqual(await limiter.check({ ...request, cost: 3 }), {
      allowed: true,
      soft: true,
    });
    assert.equal((await limiter.usage(request)).limits[0]!.used, 3);
  });
}
