// rateLimitHeaders() turns a decision and the description of its policy into headers. RateLimit-Policy lists each limit
// with its quota `q` and its window `w`. RateLimit has the deciding limit, with the remaining units `r` and the time
// `t` until there are more. Times are seconds, rounded up. The tests read these fields with an RFC 9651 parser that is
// not ours.

import assert from "node:assert/strict";
import { parseList } from "structured-headers";
import type { AlgorithmName, Decision, LimitDescription, PolicyDescription } from "tidegate";
import { describe, it } from "vitest";
import {
  HEADER_VERSIONS,
  rateLimitHeaders,
  retryHeaders,
} from "../../../../src/middleware/core/response/rate-limit-headers.ts";

const DAY_MS = 86_400_000;

const API: PolicyDescription = {
  name: "api",
  limits: [{ name: "api", algorithm: "token-bucket", limit: 100, windowMs: 10_000, soft: false }],
  shadow: false,
};

/** By default, the first request under API: one unit is used, and returns in 100 ms. */
function decisionOf(overrides: Partial<Decision> = {}): Decision {
  return {
    allowed: true,
    policy: "api",
    key: "user:42",
    limitName: "api",
    limit: 100,
    remaining: 99,
    retryAfterMs: 0,
    resetAfterMs: 100,
    delayMs: 0,
    soft: false,
    nearLimit: false,
    shadow: false,
    source: "local",
    ...overrides,
  };
}

const BLOCKED = { allowed: false, limitName: "blocked", limit: 0, remaining: 0 };

/** Describes the policy API with changes to its limit. */
function policyWith(limit: Partial<LimitDescription>): PolicyDescription {
  return { ...API, limits: [{ ...API.limits[0]!, ...limit }] };
}

/** Parses a field into its items, each with its name and its parameters. */
function parseItems(field: string | undefined): Record<string, unknown>[] {
  return parseList(field ?? "").map(([name, parameters]) => {
    assert.equal(typeof name, "string");
    assert.ok(!parameters.has("name"));
    return { name, ...Object.fromEntries(parameters) };
  });
}

/** Parses a field that must have exactly one item. */
function parseItem(field: string | undefined): Record<string, unknown> {
  const items = parseItems(field);
  assert.equal(items.length, 1);
  return items[0]!;
}

describe("rateLimitHeaders", () => {
  it("writes the fields exactly", () => {
    assert.deepEqual(rateLimitHeaders(decisionOf(), API), {
      "RateLimit-Policy": '"api";q=100;w=10',
      RateLimit: '"api";r=99;t=1',
    });
    assert.deepEqual(
      rateLimitHeaders(
        decisionOf({ allowed: false, remaining: 0, retryAfterMs: 1_001, resetAfterMs: 10_000 }),
        API,
      ),
      {
        "RateLimit-Policy": '"api";q=100;w=10',
        RateLimit: '"api";r=0;t=2',
        "Retry-After": "2",
      },
    );
  });

  it("knows three versions, and writes the newest by default", () => {
    assert.deepEqual(HEADER_VERSIONS, ["draft-6", "draft-7", "draft-11"]);
    assert.deepEqual(
      rateLimitHeaders(decisionOf(), API, "draft-11"),
      rateLimitHeaders(decisionOf(), API),
    );
  });

  it("lists every limit of the policy, and the one that decided", () => {
    const description: PolicyDescription = {
      name: "api",
      limits: [
        { name: "burst", algorithm: "token-bucket", limit: 100, windowMs: 60_000, soft: false },
        {
          name: "daily",
          algorithm: "fixed-window",
          limit: 1_000,
          windowMs: DAY_MS,
          soft: false,
        },
      ],
      shadow: false,
    };
    const headers = rateLimitHeaders(
      decisionOf({ limitName: "daily", limit: 1_000, remaining: 3, resetAfterMs: 5_000 }),
      description,
    );

    assert.deepEqual(parseItems(headers["RateLimit-Policy"]), [
      { name: "burst", q: 100, w: 60 },
      { name: "daily", q: 1_000, w: 86_400 },
    ]);
    assert.deepEqual(parseItem(headers.RateLimit), { name: "daily", r: 3, t: 5 });
  });

  it("counts permits in concurrent requests, without a window, and gives only the end of a ttl as a time", () => {
    const permits = policyWith({ algorithm: "concurrency", limit: 3, windowMs: 30_000 });
    const numbers = { limit: 3, remaining: 0, resetAfterMs: 29_000 };
    assert.deepEqual(rateLimitHeaders(decisionOf(numbers), permits), {
      "RateLimit-Policy": '"api";q=3;qu="concurrent-requests"',
      RateLimit: '"api";r=0',
    });

    const denied = decisionOf({ ...numbers, allowed: false, retryAfterMs: 4_100 });
    assert.deepEqual(rateLimitHeaders(denied, permits), {
      "RateLimit-Policy": '"api";q=3;qu="concurrent-requests"',
      RateLimit: '"api";r=0',
      "Retry-After": "5",
    });
  });

  it("lists a soft limit like the others, and marks it", () => {
    const headers = rateLimitHeaders(
      decisionOf({ remaining: 0, resetAfterMs: 10_000, soft: true }),
      policyWith({ soft: true }),
    );

    assert.equal(headers["RateLimit-Policy"], '"api";q=100;w=10;tidegate-soft');
    assert.deepEqual(parseItem(headers["RateLimit-Policy"]), {
      name: "api",
      q: 100,
      w: 10,
      "tidegate-soft": true,
    });
    assert.deepEqual(parseItem(headers.RateLimit), { name: "api", r: 0, t: 1 });
    assert.equal("Retry-After" in headers, false);
  });

  it("omits a shadow policy", () => {
    const shadow = { ...API, shadow: true };
    assert.deepEqual(rateLimitHeaders(decisionOf(), shadow), {});
    const denied = decisionOf({ remaining: 0, shadow: true });
    assert.deepEqual(rateLimitHeaders(denied, shadow), {});
  });

  it("sends the limits and a quota of 0 if a denial has blocked the key", () => {
    const decision = decisionOf({ ...BLOCKED, retryAfterMs: 900_000, resetAfterMs: 900_000 });
    assert.deepEqual(rateLimitHeaders(decision, API), {
      "RateLimit-Policy": '"api";q=100;w=10, "blocked";q=0',
      RateLimit: '"blocked";r=0;t=900',
      "Retry-After": "900",
    });
  });

  it("omits the quota of an unlimited key, and sends a quota of 0 for a blocked key", () => {
    const withoutLimits = { ...API, limits: [] };
    const unlimited = decisionOf({
      limitName: "unlimited",
      limit: 1e9,
      remaining: 1e9,
      resetAfterMs: 0,
    });
    assert.deepEqual(rateLimitHeaders(unlimited, withoutLimits), {});

    assert.deepEqual(
      rateLimitHeaders(
        decisionOf({ ...BLOCKED, retryAfterMs: null, resetAfterMs: 0 }),
        withoutLimits,
      ),
      {
        "RateLimit-Policy": '"blocked";q=0',
        RateLimit: '"blocked";r=0',
        "X-Should-Retry": "false",
      },
    );
    assert.deepEqual(
      rateLimitHeaders(
        decisionOf({ ...BLOCKED, retryAfterMs: 4_001, resetAfterMs: 4_001 }),
        withoutLimits,
      ),
      {
        "RateLimit-Policy": '"blocked";q=0',
        RateLimit: '"blocked";r=0;t=5',
        "Retry-After": "5",
      },
    );
  });

  it("omits the time to retry if no wait helps", () => {
    const headers = rateLimitHeaders(decisionOf({ allowed: false, retryAfterMs: null }), API);
    assert.equal("Retry-After" in headers, false);
    assert.deepEqual(parseItem(headers.RateLimit), { name: "api", r: 99 });
  });

  it("trap 40: no wait of a denial overflows a JavaScript timer, even with a fifth more", () => {
    const monthly = policyWith({ algorithm: "calendar-window", windowMs: 28 * DAY_MS });
    const maxWaitSeconds = String(20 * 86_400);

    // A wait is cut to 20 days. If the true one is longer, the client is told not to retry.
    for (const { days, shouldRetry } of [
      { days: 20, shouldRetry: undefined },
      { days: 31, shouldRetry: "false" },
    ]) {
      const waitMs = days * DAY_MS;
      const denial = decisionOf({
        allowed: false,
        remaining: 0,
        retryAfterMs: waitMs,
        resetAfterMs: waitMs,
      });
      const headers = {
        ...rateLimitHeaders(denial, monthly),
        ...rateLimitHeaders(denial, monthly, "legacy"),
      };

      assert.equal(headers["Retry-After"], maxWaitSeconds);
      assert.equal(headers["X-RateLimit-Reset"], maxWaitSeconds);
      assert.equal(headers.RateLimit, `"api";r=0;t=${maxWaitSeconds}`);
      assert.equal(headers["X-Should-Retry"], shouldRetry);
      const withJitterMs = 1_200 * Number(headers["Retry-After"]);
      assert.ok(withJitterMs < 2 ** 31);
    }
  });

  it("handles a limit that the description no longer has", () => {
    const headers = rateLimitHeaders(
      decisionOf({ limitName: "old", remaining: 0, resetAfterMs: 4_200 }),
      API,
    );

    assert.deepEqual(parseItem(headers.RateLimit), { name: "old", r: 0, t: 5 });
  });

  it("escapes names, and rejects names that a header cannot contain", () => {
    const named = (name: string) => policyWith({ name, algorithm: "fixed-window" });
    const name = 'a "quoted" \\ name';

    const headers = rateLimitHeaders(decisionOf({ limitName: name }), named(name));
    assert.equal(parseItem(headers.RateLimit).name, name);

    for (const bad of ["café", "line\nfeed", "nul\0"]) {
      assert.throws(() => rateLimitHeaders(decisionOf({ limitName: bad }), named(bad)), {
        code: "INVALID_OPTION",
        field: "name",
        message: /printable ASCII/,
      });
    }
  });

  it("keeps integers within 15 digits and never negative", () => {
    const headers = rateLimitHeaders(
      decisionOf({
        limit: 1e18,
        remaining: -3,
        resetAfterMs: 1e21,
      }),
      policyWith({ algorithm: "fixed-window", limit: 1e18, windowMs: 1e21 }),
    );

    const max = 999_999_999_999_999;
    assert.deepEqual(parseItem(headers["RateLimit-Policy"]), { name: "api", q: max, w: max });
    assert.deepEqual(parseItem(headers.RateLimit), { name: "api", r: 0, t: max });
  });
});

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
    { remaining: 0, resetAfterMs: 900_000, t: 360 },
  ]);
  testTimes({ algorithm: "token-bucket", limit: 1_000_000, windowMs: 1_000, w: 1 }, [
    { remaining: 0, resetAfterMs: 1_000, t: 1 },
  ]);
  testTimes({ algorithm: "token-bucket", limit: 1, windowMs: 2_592_000_000, w: 2_592_000 }, [
    { remaining: 0, resetAfterMs: 2_592_000_000, t: 2_592_000 },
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

  // A sliding window lets the units of one window fade during the next.
  // This window ends in 20 s; then one of 4 fades every 15 s.
  testTimes({ algorithm: "sliding-window", limit: 5, windowMs: 60_000, w: 60 }, [
    { remaining: 1, resetAfterMs: 80_000, t: 35 },
    { remaining: 4, resetAfterMs: 80_000, t: 80 },
    // One of the 4 units of the previous window returns after a quarter of the remaining time at the latest.
    { remaining: 1, resetAfterMs: 40_000, t: 10 },
    { remaining: 4, resetAfterMs: 60_000, t: 60 },
    { remaining: 5, resetAfterMs: 0, t: undefined },
  ]);

  // For a log and a calendar window, `t` is the reset.
  testTimes({ algorithm: "sliding-log", limit: 5, windowMs: 60_000, w: 60 }, [
    { remaining: 3, resetAfterMs: 45_500, t: 46 },
  ]);
  testTimes({ algorithm: "sliding-log", limit: 5, windowMs: 500, w: 1 }, [
    { remaining: 0, resetAfterMs: 499, t: 1 },
  ]);
  testTimes({ algorithm: "calendar-window", limit: 5, windowMs: 86_400_000, w: 86_400 }, [
    { remaining: 0, resetAfterMs: 3_600_000, t: 3_600 },
  ]);
  testTimes({ algorithm: "calendar-window", limit: 5, windowMs: 604_800_000, w: 604_800 }, [
    { remaining: 4, resetAfterMs: 604_800_000, t: 604_800 },
  ]);
  // A month is described as 28 days, and its `w` is 31 days. A fixed window of 28 days keeps its length.
  testTimes({ algorithm: "calendar-window", limit: 5, windowMs: 2_419_200_000, w: 2_678_400 }, [
    { remaining: 4, resetAfterMs: 1_000, t: 1 },
  ]);
  testTimes({ algorithm: "fixed-window", limit: 5, windowMs: 2_419_200_000, w: 2_419_200 }, [
    { remaining: 4, resetAfterMs: 1_000, t: 1 },
  ]);
});

describe("the time of a limit of 5 a minute that is exceeded", () => {
  // If a decision has a time to retry, that is `t`. A soft limit has none, so it gets the reset.
  const cases: readonly [
    algorithm: AlgorithmName,
    soft: boolean,
    remaining: number,
    resetAfterMs: number,
    retryAfterMs: number,
    t: number,
  ][] = [
    ["sliding-log", false, 0, 60_000, 7_000, 7],
    ["sliding-log", false, 0, 60_000, 90_000, 90],
    ["sliding-window", false, 0, 80_000, 77_000, 77],
    ["sliding-window", false, 1, 80_000, 77_000, 77],
    ["sliding-window", true, 0, 80_000, 0, 80],
    ["token-bucket", false, 0, 120_000, 70_000, 70],
  ];
  for (const [algorithm, soft, remaining, resetAfterMs, retryAfterMs, t] of cases) {
    it(`${algorithm}, ${remaining} left, reset in ${resetAfterMs} ms, retry in ${retryAfterMs} ms: t=${t}`, () => {
      const allowed = retryAfterMs === 0;
      const numbers = { limit: 5, remaining, resetAfterMs, allowed, retryAfterMs };
      const description = policyWith({ algorithm, soft, limit: 5, windowMs: 60_000 });
      const headers = rateLimitHeaders(decisionOf(numbers), description);
      assert.deepEqual(parseItem(headers.RateLimit), { name: "api", r: remaining, t });
    });
  }
});

describe("retryHeaders", () => {
  it("states the wait of a denial, except for a policy in shadow mode", () => {
    const denial = decisionOf({ allowed: false, remaining: 0, retryAfterMs: 2_000 });

    assert.deepEqual(retryHeaders(denial, API), { "Retry-After": "2" });
    assert.deepEqual(retryHeaders(denial, { ...API, shadow: true }), {});
  });
});
