// The times in the headers, for each algorithm. RateLimit-Policy has the quota `q` and the window `w` of a limit.
// RateLimit has the remaining units `r`, and the time `t` until there are more, which rateLimitHeaders() derives from
// the time until the limit is unused again, its reset. Both times are seconds, rounded up.

import assert from "node:assert/strict";
import type { Decision, LimitDescription } from "tidegate";
import { describe, it } from "vitest";
import { rateLimitHeaders } from "../../../../src/middleware/core/response/rate-limit-headers.ts";
import { decisionOf, parseItem, policyWith } from "./header-fixtures.ts";

const DAY_S = 86_400;
const DAY_MS = 1_000 * DAY_S;

/** A limit, and the `w` that is expected for it. */
type LimitCase = Pick<LimitDescription, "algorithm" | "limit" | "windowMs"> & { w: number };
/** The numbers of an allowed decision, and the `t` that is expected for them. An unused limit has none. */
type DecisionCase = Pick<Decision, "remaining" | "resetAfterMs"> & { t: number | undefined };

function testTimes({ algorithm, limit, windowMs, w }: LimitCase, decisions: DecisionCase[]): void {
  for (const { remaining, resetAfterMs, t } of decisions) {
    it(`${algorithm} ${limit} per ${windowMs} ms, ${remaining} left, reset in ${resetAfterMs} ms`, () => {
      const headers = rateLimitHeaders(
        decisionOf({ limit, remaining, resetAfterMs }),
        policyWith({ algorithm, limit, windowMs }),
      );

      assert.deepEqual(parseItem(headers["RateLimit-Policy"]), { name: "api", q: limit, w });
      const expected = t === undefined ? { r: remaining } : { r: remaining, t };
      assert.deepEqual(parseItem(headers.RateLimit), { name: "api", ...expected });
    });
  }
}

describe("the window and the time until the next unit", () => {
  // A bucket returns its used units one by one, so the first comes (used - 1) × window ÷ limit before the reset.
  testTimes({ algorithm: "token-bucket", limit: 100, windowMs: 100_000, w: 100 }, [
    { remaining: 99, resetAfterMs: 1_000, t: 1 },
    { remaining: 50, resetAfterMs: 50_000, t: 1 },
    { remaining: 50, resetAfterMs: 49_001, t: 1 },
  ]);
  testTimes({ algorithm: "token-bucket", limit: 10, windowMs: 600_000, w: 600 }, [
    { remaining: 0, resetAfterMs: 570_000, t: 30 },
    { remaining: 0, resetAfterMs: 600_000, t: 60 },
    { remaining: 0, resetAfterMs: 540_001, t: 1 },
    { remaining: 10, resetAfterMs: 0, t: undefined },
    // In debt of 5 units, so six must return before there is one.
    { remaining: 0, resetAfterMs: 900_000, t: 6 * 60 },
  ]);
  testTimes({ algorithm: "token-bucket", limit: 1_000_000, windowMs: 1_000, w: 1 }, [
    { remaining: 0, resetAfterMs: 1_000, t: 1 },
  ]);
  testTimes({ algorithm: "token-bucket", limit: 1, windowMs: 30 * DAY_MS, w: 30 * DAY_S }, [
    { remaining: 0, resetAfterMs: 30 * DAY_MS, t: 30 * DAY_S },
  ]);
  // A queue of 9 and the unit that goes at once.
  testTimes({ algorithm: "leaky-bucket", limit: 10, windowMs: 10_000, w: 10 }, [
    { remaining: 9, resetAfterMs: 1_000, t: 1 },
  ]);
  testTimes({ algorithm: "leaky-bucket", limit: 10, windowMs: 100_000, w: 100 }, [
    { remaining: 0, resetAfterMs: 95_000, t: 5 },
  ]);
  testTimes({ algorithm: "leaky-bucket", limit: 1, windowMs: 60_000, w: 60 }, [
    { remaining: 0, resetAfterMs: 60_000, t: 60 },
  ]);

  // A fixed window returns all units at its end.
  testTimes({ algorithm: "fixed-window", limit: 5, windowMs: 60_000, w: 60 }, [
    { remaining: 4, resetAfterMs: 59_001, t: 60 },
    { remaining: 4, resetAfterMs: 59_000, t: 59 },
    { remaining: 0, resetAfterMs: 1, t: 1 },
    { remaining: 5, resetAfterMs: 0, t: undefined },
  ]);
  testTimes({ algorithm: "fixed-window", limit: 10, windowMs: 200, w: 1 }, [
    { remaining: 9, resetAfterMs: 150, t: 1 },
  ]);
  testTimes({ algorithm: "fixed-window", limit: 10, windowMs: 1_500, w: 2 }, [
    { remaining: 9, resetAfterMs: 1_200, t: 2 },
  ]);

  // For a sliding window, a log and a calendar window, `t` is the reset.
  testTimes({ algorithm: "sliding-window", limit: 5, windowMs: 60_000, w: 60 }, [
    { remaining: 1, resetAfterMs: 40_000, t: 40 },
    { remaining: 5, resetAfterMs: 0, t: undefined },
  ]);
  testTimes({ algorithm: "sliding-log", limit: 5, windowMs: 60_000, w: 60 }, [
    { remaining: 3, resetAfterMs: 45_500, t: 46 },
  ]);
  testTimes({ algorithm: "sliding-log", limit: 5, windowMs: 500, w: 1 }, [
    { remaining: 0, resetAfterMs: 499, t: 1 },
  ]);
  testTimes({ algorithm: "calendar-window", limit: 5, windowMs: DAY_MS, w: DAY_S }, [
    { remaining: 0, resetAfterMs: 3_600_000, t: 3_600 },
  ]);
  testTimes({ algorithm: "calendar-window", limit: 5, windowMs: 7 * DAY_MS, w: 7 * DAY_S }, [
    { remaining: 4, resetAfterMs: 7 * DAY_MS, t: 7 * DAY_S },
  ]);
  // A month is described as 28 days, and its `w` is 31 days. A fixed window of 28 days keeps its length.
  testTimes({ algorithm: "calendar-window", limit: 5, windowMs: 28 * DAY_MS, w: 31 * DAY_S }, [
    { remaining: 4, resetAfterMs: 1_000, t: 1 },
  ]);
  testTimes({ algorithm: "fixed-window", limit: 5, windowMs: 28 * DAY_MS, w: 28 * DAY_S }, [
    { remaining: 4, resetAfterMs: 1_000, t: 1 },
  ]);
});

describe("the time of a limit of 5 a minute that is exceeded", () => {
  // If a decision has a time to retry, that is `t`. A soft limit has none, so it gets the reset.
  const cases = [
    { algorithm: "sliding-log", remaining: 0, resetAfterMs: 60_000, retryAfterMs: 7_000, t: 7 },
    { algorithm: "sliding-log", remaining: 0, resetAfterMs: 60_000, retryAfterMs: 90_000, t: 90 },
    {
      algorithm: "sliding-window",
      remaining: 0,
      resetAfterMs: 80_000,
      retryAfterMs: 77_000,
      t: 77,
    },
    {
      algorithm: "sliding-window",
      remaining: 1,
      resetAfterMs: 80_000,
      retryAfterMs: 77_000,
      t: 77,
    },
    { algorithm: "sliding-window", remaining: 0, resetAfterMs: 80_000, retryAfterMs: 0, t: 80 },
    { algorithm: "token-bucket", remaining: 0, resetAfterMs: 120_000, retryAfterMs: 70_000, t: 70 },
  ] as const;
  for (const { algorithm, remaining, resetAfterMs, retryAfterMs, t } of cases) {
    it(`${algorithm}, ${remaining} left, reset in ${resetAfterMs} ms, retry in ${retryAfterMs} ms: t=${t}`, () => {
      const soft = retryAfterMs === 0;
      const numbers = { limit: 5, remaining, resetAfterMs, allowed: soft, retryAfterMs };
      const description = policyWith({ algorithm, soft, limit: 5, windowMs: 60_000 });
      const headers = rateLimitHeaders(decisionOf(numbers), description);
      assert.deepEqual(parseItem(headers.RateLimit), { name: "api", r: remaining, t });
    });
  }
});
