// A policy and a decision for the tests of rateLimitHeaders(), and a reader of its fields that uses an RFC 9651 parser
// that is not ours.

import assert from "node:assert/strict";
import { parseList } from "structured-headers";
import type { Decision, LimitDescription, PolicyDescription } from "tidegate";

export const API: PolicyDescription = {
  name: "api",
  limits: [{ name: "api", algorithm: "token-bucket", limit: 100, windowMs: 10_000, soft: false }],
  shadow: false,
};

/** By default, the first request under API: one unit is used, and returns in 100 ms. */
export function decisionOf(overrides: Partial<Decision> = {}): Decision {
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

/** Describes the policy API with changes to its limit. */
export function policyWith(limit: Partial<LimitDescription>): PolicyDescription {
  return { ...API, limits: [{ ...API.limits[0]!, ...limit }] };
}

/** Parses a field into its items, each with its name and its parameters. */
export function parseItems(field: string | undefined): Record<string, unknown>[] {
  return parseList(field ?? "").map(([name, parameters]) => {
    assert.equal(typeof name, "string");
    assert.ok(!parameters.has("name"));
    return { name, ...Object.fromEntries(parameters) };
  });
}

/** Parses a field that must have exactly one item. */
export function parseItem(field: string | undefined): Record<string, unknown> {
  const items = parseItems(field);
  assert.equal(items.length, 1);
  return items[0]!;
}
