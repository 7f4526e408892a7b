// rateLimitHeaders() turns a decision and the description of its policy into headers. RateLimit-Policy lists each limit
// with its quota `q` and its window `w`. RateLimit has the deciding limit, with the remaining units `r` and the time
// `t` until there are more. Times are seconds, rounded up. The tests read these fields with an RFC 9651 parser that is
// not ours. The policy API is a bucket of 100 units in 10 s, and decisionOf() defaults to its first request.

import assert from "node:assert/strict";
import type { PolicyDescription } from "tidegate";
import { describe, it } from "vitest";
import {
  HEADER_VERSIONS,
  rateLimitHeaders,
  retryHeaders,
} from "../../../../src/middleware/core/response/rate-limit-headers.ts";
import { API, decisionOf, parseItem, parseItems, policyWith } from "./header-fixtures.ts";

const DAY_MS = 86_400_000;

const BLOCKED = { allowed: false, limitName: "blocked", limit: 0, remaining: 0 };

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

  it("trap 40: no wait of a denial overflows a JavaScript timer, even if the client adds 20 % of jitter", () => {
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

describe("retryHeaders", () => {
  it("states the wait of a denial, except for a policy in shadow mode", () => {
    const denial = decisionOf({ allowed: false, remaining: 0, retryAfterMs: 2_000 });

    assert.deepEqual(retryHeaders(denial, API), { "Retry-After": "2" });
    assert.deepEqual(retryHeaders(denial, { ...API, shadow: true }), {});
  });
});
