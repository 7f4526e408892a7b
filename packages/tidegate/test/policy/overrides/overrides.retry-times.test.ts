// When a request may be retried that an override denies. If an override ends, the next less specific one applies, and
// at last the policy's 10 units an hour. `retryAfterMs` is the time until the first of them that has room for the cost,
// or null if none ever has. In the lists below, each exact key is followed by the pattern that takes over from it.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type OverrideOptions } from "tidegate";
import { describe, test } from "vitest";
import { createTestLimiter } from "../../support/test-limiter.ts";

type Retry = [key: string, cost: number, retryAfterMs: number | null];

const HOUR_MS = 3_600_000;
const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];
/** An instant, in seconds after the start of the test clock. */
const atSecond = (second: number) => Date.UTC(2026, 0, 1, 0, 0, second);

function createApi(overrides: readonly OverrideOptions[]) {
  const { limiter, clock } = createTestLimiter({ api: { limits: hourly(10), overrides } });
  const check = (key: string, cost: number) => limiter.check({ policy: "api", key, cost });
  const checkList = (...parts: [key: string, cost: number][]) =>
    limiter.check(parts.map(([key, cost]) => ({ policy: "api", key, cost })));
  return { limiter, clock, check, checkList };
}

describe("a blocked key", () => {
  const softLimit = fixedWindow({ name: "soft", limit: 1, window: "1h", soft: true });
  const OVERRIDES: OverrideOptions[] = [
    { key: "then-policy", blocked: true, until: atSecond(1) },

    { key: "then-block", blocked: true, until: atSecond(1) },
    { key: "then-block*", blocked: true, until: atSecond(3) },

    { key: "then-small", blocked: true, until: atSecond(1) },
    { key: "then-small*", limits: hourly(2), until: atSecond(4) },

    { key: "then-unlimited", blocked: true, until: atSecond(1) },
    { key: "then-unlimited*", unlimited: true },

    { key: "then-soft", blocked: true, until: atSecond(1) },
    { key: "then-soft*", limits: [softLimit, ...hourly(20)] },

    { key: "then-banned", blocked: true, until: atSecond(1) },
    { key: "then-banned*", blocked: true },
  ];
  const RETRIES: Retry[] = [
    ["then-policy", 0, 1_000],
    ["then-policy", 10, 1_000],
    ["then-policy", 11, null],
    ["then-block", 10, 3_000],
    ["then-block", 11, null],
    ["then-small", 2, 1_000],
    ["then-small", 3, 4_000],
    ["then-small", 11, null],
    ["then-unlimited", 1_000_000, 1_000],
    ["then-soft", 20, 1_000],
    ["then-soft", 21, null],
    ["then-banned", 0, null],
  ];

  test("has no time to retry if the limits after the block cannot allow the cost", async () => {
    const { limiter, check } = createApi(OVERRIDES);

    for (const [key, cost, retryAfterMs] of RETRIES) {
      const resetAfterMs = key === "then-banned" ? 1_000 : (await check(key, cost)).resetAfterMs;
      const request = { policy: "api", key, cost };
      const answers = [
        await check(key, cost),
        await limiter.peek(request),
        await limiter.check([request, { policy: "api", key: "other" }]),
        ...(cost === 0 ? [] : [await limiter.reserve(request)]),
      ];

      for (const answer of answers) {
        assert.partialDeepStrictEqual(answer, { allowed: false, retryAfterMs }, `${key} ${cost}`);
        assert.equal(answer.resetAfterMs, resetAfterMs, "the block ends whatever is asked");
      }
    }
  });

  test("has its costs added up in a list, which reports the longest wait", async () => {
    const { checkList } = createApi(OVERRIDES);

    const sameKey = await checkList(["then-policy", 6], ["then-policy", 5]);
    assert.equal(sameKey.retryAfterMs, null);

    const twoKeys = await checkList(["then-policy", 1], ["then-block", 1]);
    assert.partialDeepStrictEqual(twoKeys, { key: "then-block", retryAfterMs: 3_000 });
  });

  test("is allowed at its time to retry", async () => {
    const { check, clock } = createApi(OVERRIDES);
    const shortWaitMs = (await check("then-policy", 10)).retryAfterMs!;
    const longWaitMs = (await check("then-small", 3)).retryAfterMs!;

    clock.advanceMs(shortWaitMs);
    assert.equal((await check("then-policy", 10)).allowed, true);

    clock.advanceMs(longWaitMs - shortWaitMs);
    assert.equal((await check("then-small", 3)).allowed, true);
  });
});

describe("a key with lower limits", () => {
  const OVERRIDES: OverrideOptions[] = [
    { key: "then-policy", limits: hourly(3), until: atSecond(1) },

    { key: "then-higher", limits: hourly(1), until: atSecond(1) },
    { key: "then-higher*", limits: hourly(3), until: atSecond(4) },

    { key: "then-banned", limits: hourly(3), until: atSecond(1) },
    { key: "then-banned*", blocked: true },

    { key: "then-unlimited", limits: hourly(3), until: atSecond(2) },
    { key: "then-unlimited*", unlimited: true },

    { key: "permanent", limits: hourly(3) },
  ];
  const RETRIES: Retry[] = [
    ["then-policy", 10, 1_000],
    ["then-policy", 11, null],
    ["then-higher", 3, 1_000],
    ["then-higher", 4, 4_000],
    ["then-banned", 4, null],
    ["then-unlimited", 1_000_000, 2_000],
    ["permanent", 4, null],
  ];

  test("can retry a cost above them when the next sufficient limits begin", async () => {
    const { limiter, check } = createApi(OVERRIDES);

    for (const [key, cost, retryAfterMs] of RETRIES) {
      const request = { policy: "api", key, cost };
      const answers = {
        check: await check(key, cost),
        checkWithId: await limiter.check(request, { id: `r${cost}` }),
        peek: await limiter.peek(request),
        checkEach: (await limiter.checkEach([request]))[0]!,
        reserve: await limiter.reserve(request),
        list: await limiter.check([request, { policy: "api", key: "other" }]),
      };

      for (const [call, answer] of Object.entries(answers)) {
        assert.partialDeepStrictEqual(
          answer,
          { allowed: false, retryAfterMs },
          `${key} ${cost}, ${call}`,
        );
      }
    }
  });

  test("makes a list wait until all of its parts could be allowed", async () => {
    const { checkList } = createApi(OVERRIDES);

    assert.equal((await checkList(["then-policy", 4], ["then-higher", 4])).retryAfterMs, 4_000);
    assert.equal((await checkList(["then-policy", 4], ["permanent", 4])).retryAfterMs, null);
    assert.equal((await checkList(["then-policy", 4], ["other", 11])).retryAfterMs, null);
  });

  test("waits for their window with a cost within them", async () => {
    const { check } = createApi(OVERRIDES);
    await check("then-policy", 3);

    assert.equal((await check("then-policy", 1)).retryAfterMs, HOUR_MS);
  });

  test("is allowed a higher cost once they have ended", async () => {
    const { check, clock } = createApi(OVERRIDES);
    assert.equal((await check("then-higher", 3)).allowed, false);

    clock.advanceMs(1_000);
    assert.equal((await check("then-higher", 3)).allowed, true);
  });
});

test("a permit of a blocked key has no time to retry if there are never enough permits", async () => {
  const until = atSecond(1);
  const onePermit = [concurrency({ limit: 1, ttl: "10s" })];
  const overrides = [
    { key: "blocked", blocked: true, until },
    { key: "lowered", limits: onePermit, until },
  ];
  const limits = [concurrency({ limit: 2, ttl: "10s" })];
  const { limiter } = createTestLimiter({ job: { limits, overrides } });
  const waitFor = async (key: string, cost: number) => {
    return (await limiter.reserve({ policy: "job", key, cost })).retryAfterMs;
  };

  for (const key of ["blocked", "lowered"]) {
    assert.equal(await waitFor(key, 2), 1_000, key);
    assert.equal(await waitFor(key, 3), null, key);
  }
});
