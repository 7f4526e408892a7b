// If several middlewares guard one response, combineHeaders() merges their headers. It lists each limit once, and a
// denial first. Of two items with the same name, it keeps the tighter: a denial, or else the one with fewer remaining
// units, which are the parameter r.

import assert from "node:assert/strict";
import type { Decision } from "tidegate";
import { it } from "vitest";
import { combineHeaders } from "../../../../src/middleware/core/response/combined-headers.ts";

/** Returns the decision and the headers of one middleware. */
function resultOf(limitName: string, remaining: number, { allowed = true } = {}) {
  const decision: Decision = {
    allowed,
    policy: "api",
    key: "k",
    limitName,
    limit: 9,
    remaining,
    retryAfterMs: allowed ? 0 : 1_000,
    resetAfterMs: 1_000,
    delayMs: 0,
    soft: false,
    nearLimit: false,
    shadow: false,
    source: "local",
  };
  const headers = {
    "RateLimit-Policy": `"${limitName}";q=9;w=1`,
    RateLimit: `"${limitName}";r=${remaining};t=1`,
  };
  return { decision, headers: allowed ? headers : { ...headers, "Retry-After": "1" } };
}

it("lists each policy once, the denying one first", () => {
  assert.deepEqual(combineHeaders([resultOf("a", 5), resultOf("b", 3, { allowed: false })]), {
    "RateLimit-Policy": '"b";q=9;w=1, "a";q=9;w=1',
    RateLimit: '"b";r=3;t=1, "a";r=5;t=1',
    "Retry-After": "1",
  });
});

it("keeps the earlier values if a policy has none", () => {
  const first = resultOf("a", 5);
  assert.deepEqual(combineHeaders([first, { ...resultOf("b", 0), headers: {} }]), first.headers);
});

/** The remaining units of two middlewares whose limits have one name, and those in the combined header. */
const SAME_NAME = [
  { earlier: 5, later: 4, isLaterAllowed: true, sent: 4 },
  { earlier: 4, later: 5, isLaterAllowed: true, sent: 4 },
  { earlier: 4, later: 4, isLaterAllowed: true, sent: 4 },
  { earlier: 0, later: 3, isLaterAllowed: false, sent: 3 },
];
for (const { earlier, later, isLaterAllowed, sent } of SAME_NAME) {
  it(`sends r=${sent} for ${earlier} and then ${later}, ${isLaterAllowed ? "allowed" : "denied"}`, () => {
    const combined = combineHeaders([
      resultOf("a", earlier),
      resultOf("a", later, { allowed: isLaterAllowed }),
    ]);

    assert.equal(combined["RateLimit-Policy"], '"a";q=9;w=1');
    assert.equal(combined.RateLimit, `"a";r=${sent};t=1`);
  });
}
