// The rules that the result of rateLimitHeaders() must keep for any decision. assertHeaders() checks what is visible at
// once, and predictionsOf() lists what the headers claim about later decisions.
//
// RateLimit-Policy has the quota `q` and the window `w` of each limit. RateLimit has the remaining units `r` of the
// deciding limit, and the seconds `t` until it has more.

import assert from "node:assert/strict";
import { type Item, parseList } from "structured-headers";
import type { Decision, PolicyDescription, rateLimitHeaders } from "tidegate";

const SECOND_US = 1_000_000;
/** Decisions are in milliseconds, rounded up. */
const ROUNDING_US = 2_000;
const DAY_S = 86_400;
/** The longest wait that is sent to a client. */
const MAX_WAIT_S = 20 * DAY_S;

/** The algorithms whose decisions tell exactly when the next unit comes. */
const EXACT_ALGORITHMS: ReadonlySet<string> = new Set([
  "token-bucket",
  "leaky-bucket",
  "fixed-window",
  "calendar-window",
]);

/** The headers, and the arguments from which they were made. */
interface Response {
  readonly headers: ReturnType<typeof rateLimitHeaders>;
  readonly decision: Decision;
  readonly description: PolicyDescription;
}

/** A claim about the result of a peek at `cost` after a while. */
export interface Prediction {
  readonly afterUs: number;
  readonly cost: number;
  readonly verify: (later: Decision) => void;
}

export function assertHeaders(response: Response): void {
  const { headers, decision } = response;
  assert.equal("RateLimit" in headers, showsQuota(response));
  assert.equal("RateLimit-Policy" in headers, showsQuota(response));
  assert.equal("Retry-After" in headers, !decision.allowed && decision.retryAfterMs !== null);
  if (!showsQuota(response)) return;

  assertPolicyField(response);
  assertRateLimitField(response);

  if (isWaitTooLong(decision)) {
    assertRetryIsDiscouraged(response);
  } else {
    assert.equal(headers["X-Should-Retry"], undefined);
    assertTimeUntilMore(response);
    assertRetryAfter(response);
  }
}

/** @param cost what a retry of the request would cost. */
export function predictionsOf(response: Response, cost: number): Prediction[] {
  if (!showsQuota(response) || isWaitTooLong(response.decision)) return [];
  return [...predictMoreUnits(response), ...predictRetry(response, cost)];
}

/** Shadow mode hides the quota, and an unlimited key has none. */
function showsQuota({ decision, description }: Response): boolean {
  return !description.shadow && (description.limits.length > 0 || decision.limitName === "blocked");
}

function isWaitTooLong({ retryAfterMs }: Decision): boolean {
  return (retryAfterMs ?? Number.POSITIVE_INFINITY) > 1_000 * MAX_WAIT_S;
}

function decidingLimitOf({ decision, description }: Response) {
  return description.limits.find(({ name }) => name === decision.limitName);
}

/** Nobody knows when a permit returns, so a denied reservation gets only a hint. A peek gets the end of a ttl. */
function isRetryAfterOnlyHint(response: Response): boolean {
  const isReservation = "ttlMs" in response.decision;
  return isReservation && decidingLimitOf(response)?.algorithm === "concurrency";
}

function parseItems(field: string) {
  return parseList(field).map((item) => {
    const [name, parameters] = item as Item;
    assert.ok(typeof name === "string" && parameters instanceof Map);
    return { name, parameters: Object.fromEntries<unknown>(parameters) };
  });
}

/** Returns the parameter `t` of RateLimit, if it has one. */
function secondsUntilMore({ headers }: Response): unknown {
  return parseItems(headers.RateLimit!)[0]!.parameters.t;
}

function assertWholeSeconds(value: unknown): asserts value is number {
  assert.ok(typeof value === "number" && Number.isInteger(value) && value >= 1);
}

/** RateLimit-Policy lists the limits of the key, with their windows rounded up to seconds. */
function assertPolicyField({ headers, description: { limits } }: Response): void {
  const items = parseItems(headers["RateLimit-Policy"]!);
  if (limits.length === 0) {
    assert.deepEqual(items, [{ name: "blocked", parameters: { q: 0 } }]);
    return;
  }

  assert.equal(items.length, limits.length);
  for (const [index, limit] of limits.entries()) {
    const { name, parameters } = items[index]!;
    const { q, w, ...rest } = parameters;
    assert.equal(name, limit.name);
    assert.equal(q, limit.limit);

    if (limit.algorithm === "concurrency") {
      assert.equal(w, undefined);
      assert.deepEqual(rest, { qu: "concurrent-requests" });
    } else {
      assert.deepEqual(rest, limit.soft ? { "tidegate-soft": true } : {});
      assertWindow(w, limit.windowMs);
    }
  }
}

function assertWindow(seconds: unknown, windowMs: number): void {
  assertWholeSeconds(seconds);
  assert.ok(seconds * 1_000 >= windowMs);
  // A month is described as 28 days, and may have three more.
  const extraS = windowMs === 28 * DAY_S * 1_000 ? 3 * DAY_S : 0;
  assert.ok((seconds - extraS - 1) * 1_000 < windowMs);
}

/** RateLimit has only the item of the deciding limit. */
function assertRateLimitField({ headers, decision }: Response): void {
  const [item, ...others] = parseItems(headers.RateLimit!);
  const { r, t: _, ...rest } = item!.parameters;
  assert.equal(item!.name, decision.limitName);
  assert.equal(r, decision.remaining);
  assert.deepEqual(others, [], "no further items");
  assert.deepEqual(rest, {}, "no further parameters");
}

function assertRetryIsDiscouraged(response: Response): void {
  const { headers, decision } = response;
  const maxS = decision.retryAfterMs === null ? 0 : MAX_WAIT_S;
  assert.equal(headers["X-Should-Retry"], "false");
  assert.equal(Number(headers["Retry-After"] ?? 0), maxS);
  assert.ok(Number(secondsUntilMore(response) ?? 0) <= maxS);
}

/** `t` ends no later than the reset. In a denial, it is the wait. */
function assertTimeUntilMore(response: Response): void {
  const t = secondsUntilMore(response);
  if (t === undefined) return;

  const { resetAfterMs, retryAfterMs } = response.decision;
  assertWholeSeconds(t);
  assert.ok(t <= Math.ceil(resetAfterMs / 1_000));
  if (retryAfterMs && decidingLimitOf(response) !== undefined) {
    assert.equal(t, Math.ceil(Math.min(retryAfterMs / 1_000, MAX_WAIT_S)));
  }
}

function assertRetryAfter(response: Response): void {
  const retryAfter = response.headers["Retry-After"];
  if (retryAfter === undefined) return;

  const t = secondsUntilMore(response);
  assert.ok(t === undefined || Number(retryAfter) >= Number(t), "Retry-After is never before t");
  assert.match(retryAfter, /^[1-9]\d{0,14}$/, "a positive integer of up to 15 digits");
  if (isRetryAfterOnlyHint(response)) assert.equal(retryAfter, "1");
}

/** After `t` there are more units. If the decision's numbers allow an exact answer, there are none a second earlier. */
function predictMoreUnits(response: Response): Prediction[] {
  const t = secondsUntilMore(response);
  const limit = decidingLimitOf(response);
  if (t === undefined || limit === undefined) return [];

  const { limitName, remaining, retryAfterMs, nextUnitAfterMs } = response.decision;
  const predict = (afterUs: number, expected: { hasMore: boolean }): Prediction => ({
    afterUs,
    cost: 0,
    verify(later) {
      // If another limit decides by then, the peek says nothing about this one.
      if (later.limitName === limitName)
        assert.deepEqual({ hasMore: later.remaining > remaining }, expected);
    },
  });

  const predictions = [predict(Number(t) * SECOND_US + ROUNDING_US, { hasMore: true })];
  const isExact = !retryAfterMs && (EXACT_ALGORITHMS.has(limit.algorithm) || nextUnitAfterMs);
  const earlierUs = (Number(t) - 1) * SECOND_US - ROUNDING_US;
  if (isExact && earlierUs > 0) predictions.push(predict(earlierUs, { hasMore: false }));
  return predictions;
}

/** After Retry-After, the same request is allowed. */
function predictRetry(response: Response, cost: number): Prediction[] {
  const retryAfter = response.headers["Retry-After"];
  if (retryAfter === undefined || isRetryAfterOnlyHint(response)) return [];

  const verify = (later: Decision) => {
    // When a block ends, the policy's own limits apply, and may deny as well.
    const hasBlockEnded =
      response.decision.limitName === "blocked" && later.limitName !== "blocked";
    assert.ok(later.allowed || hasBlockEnded, "at Retry-After");
  };
  return [{ afterUs: Number(retryAfter) * SECOND_US, cost, verify }];
}
