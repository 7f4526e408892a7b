// The fields of several middlewares on one response: every policy once, the tighter of two items of one name.

import assert from "node:assert/strict";
import type { Decision } from "tidegate";
import { it } from "vitest";
import { combineHeaders } from "../../../../src/middleware/core/response/combined-headers.ts";

/** Returns the decision and the headers of one middleware. */
function answer(limitName: string, remaining: number, allowed = true) {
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
  assert.deepEqual(combineHeaders([answer("a", 5), answer("b", 3, false)]), {
    "RateLimit-Policy": '"b";q=9;w=1, "a";q=9;w=1',
    RateLimit: '"b";r=3;t=1, "a";r=5;t=1',
    "Retry-After": "1",
  });
});

it("keeps the earlier values if a policy has none", () => {
  const first = answer("a", 5);
  assert.deepEqual(combineHeaders([first, { ...answer("b", 0), headers: {} }]), first.headers);
});

const SAME_NAME = [
  { first: 5, second: 4, isSecondAllowed: true, sent: 4 },
  { first: 4, second: 5, isSecondAllowed: true, sent: 4 },
  { first: 4, second: 4, isSecondAllowed: true, sent: 4 },
  { first: 0, second: 3, isSecondAllowed: false, sent: 3 },
];
for (const { first, second, isSecondAllowed, sent } of SAME_NAME) {
  it(`sends r=${sent} for ${first} and then ${second}, ${isSecondAllowed ? "allowed" : "denied"}`, () => {
    const combined = combineHeaders([answer("a", first), answer("a", second, isSecondAllowed)]);

    assert.equal(combined["RateLimit-Policy"], '"a";q=9;w=1');
    assert.equal(combined.RateLimit, `"a";r=${sent};t=1`);
  });
}
