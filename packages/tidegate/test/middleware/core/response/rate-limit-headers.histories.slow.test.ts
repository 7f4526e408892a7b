// rateLimitHeaders() over random histories of a real limiter, with every algorithm, soft limits, shadow mode and
// overrides. After each step, the headers must be well-formed and agree with the decision.
//
// Headers also make *promises*: a retry passes after Retry-After, and there are more units after `t`. The test verifies
// them by moving the clock there and peeking. The other parameters are the quota `q`, its window `w` and the remaining
// units `r`.

import assert from "node:assert/strict";
import { type Item, parseList } from "structured-headers";
import {
  calendarWindow,
  concurrency,
  createLimiter,
  type Decision,
  fixedWindow,
  type Held,
  type Limit,
  type Limiter,
  leakyBucket,
  memoryStore,
  type PolicyDescription,
  type PolicyOptions,
  rateLimitHeaders,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { nameTwins } from "tidegate-test-support/name-twins";
import { it } from "vitest";

const START_US = Date.UTC(2026, 1, 27, 22) * 1_000;
/** Decisions are in milliseconds, rounded up. */
const ROUNDING_US = 2_000;
const DAY_S = 86_400;
/** The longest wait that is sent to a client. */
const MAX_WAIT_S = 20 * DAY_S;

// Random policies and steps

const upTo = (max: number) => fc.integer({ min: 1, max });
const rate = fc
  .record({ units: upTo(1_000), per: fc.constantFrom("s", "m", "500ms", "h", "7s") })
  .map(({ units, per }) => `${units}/${per}`);
const window = fc.record({
  limit: upTo(40),
  window: fc.oneof(upTo(2_000), upTo(100_000)).map((ms) => `${ms}ms`),
  soft: fc.boolean(),
});

/** Limits by algorithm. Permits are apart, since they need other calls. */
const limits: Record<string, fc.Arbitrary<Limit>> = {
  "token bucket": fc
    .record({ capacity: upTo(1_000), refill: rate, soft: fc.boolean() })
    .map(tokenBucket),
  "leaky bucket": fc.record({ queue: fc.nat(40), rate }).map(leakyBucket),
  "fixed window": window.map(fixedWindow),
  "sliding window": window.map(slidingWindow),
  "sliding log": window.map(slidingLog),
  calendar: fc
    .record({
      limit: upTo(40),
      per: fc.constantFrom("day", "week", "month"),
      timeZone: fc.constantFrom("UTC", "Europe/Berlin"),
      soft: fc.boolean(),
    })
    .map(calendarWindow),
};
const anyLimit = fc.oneof(...Object.values(limits));
const permits = fc
  .record({ limit: upTo(6), ttl: upTo(60_000).map((ms) => `${ms}ms`) })
  .map(concurrency);

/** Policies with a limit of one kind. Half of them have no other, since a decision describes only one limit. */
function policiesOf(mainLimit: fc.Arbitrary<Limit>): fc.Arbitrary<PolicyOptions> {
  return fc.record({
    limits: fc.oneof(
      mainLimit.map((limit) => [limit]),
      fc
        .tuple(mainLimit, fc.array(anyLimit, { minLength: 1, maxLength: 2 }))
        .map(([first, more]) => nameTwins([first, ...more])),
    ),
    // One in four.
    shadow: fc.nat(3).map((number) => number === 0),
  });
}

interface Step {
  readonly gapUs: number;
  readonly call: "check" | "peek" | "settle" | "release";
  readonly cost: number;
  readonly key: string;
  /** Whether to move the clock ahead, and verify the promises of this step's headers. */
  readonly probe: boolean;
}

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    gapUs: fc.oneof(fc.nat(3_000), fc.nat(1_000_000), fc.nat(40_000_000)),
    call: fc.constantFrom("check", "check", "check", "peek", "settle", "release"),
    cost: fc.oneof(fc.nat(3), fc.nat(60)),
    key: fc.constantFrom("k", "k", "k", "vip", "unlimited", "blocked", "paused"),
    probe: fc.boolean(),
  }),
  { minLength: 1, maxLength: 25 },
);

// Running a history

/** A limiter with one policy, overrides for four keys, and a clock that the test moves. */
class History {
  nowUs = START_US;
  readonly limiter: Limiter;
  readonly #hasPermits: boolean;
  readonly #held: Held[] = [];

  constructor(policy: PolicyOptions, vip: readonly Limit[]) {
    const clock = { now: () => this.nowUs };
    this.#hasPermits = policy.limits.some(({ algorithm }) => algorithm === "concurrency");
    const overrides = [
      { key: "vip", limits: this.#hasPermits ? policy.limits : vip, only: true },
      { key: "unlimited", unlimited: true },
      { key: "blocked", blocked: true },
      { key: "paused", blocked: true, until: START_US / 1_000 + 45_678 },
    ];
    this.limiter = createLimiter({
      policies: { api: { ...policy, overrides } },
      store: memoryStore({ clock }),
      clock,
    });
  }

  /** Runs a step. Returns its decision, and the cost that a retry would have. */
  async step(step: Step): Promise<StepResult> {
    const { call, cost, key } = step;
    if (call === "peek") return { decision: await this.peek(key, cost), cost };
    return this.#hasPermits ? this.#takePermit(step) : this.#takeUnits(step);
  }

  async #takeUnits({ call, cost, key }: Step): Promise<StepResult> {
    const request = { policy: "api", key };
    if (call !== "settle")
      return { decision: await this.limiter.check({ ...request, cost }), cost };

    const reservation = await this.limiter.reserve({ ...request, cost: 1 });
    return { decision: await this.limiter.settle(reservation, cost), cost: 0 };
  }

  /** "release" first returns the latest permit. The other calls abandon it, so that it lasts for its ttl. */
  async #takePermit({ call, cost, key }: Step): Promise<StepResult> {
    const held = this.#held.pop();
    if (call === "release" && held !== undefined) await this.limiter.settle(held);

    const permitCost = Math.max(cost, 1);
    const permit = await this.limiter.reserve({ policy: "api", key, cost: permitCost });
    if (permit.allowed) this.#held.push(permit);
    return { decision: permit, cost: permitCost };
  }

  peek(key: string, cost: number): Promise<Decision> {
    return this.limiter.peek({ policy: "api", key, cost });
  }

  /** Peeks at each of these times in order, and leaves the clock there, since states cannot go back. */
  async lookAhead(peeks: readonly Peek[], key: string): Promise<void> {
    const start = this.nowUs;
    for (const { afterUs, cost, verify } of peeks.toSorted((a, b) => a.afterUs - b.afterUs)) {
      this.nowUs = start + afterUs;
      verify(await this.peek(key, cost));
    }
  }
}

interface StepResult {
  readonly decision: Decision;
  readonly cost: number;
}

/** A promise of the headers, as the expected result of a peek at `cost` after a while. */
interface Peek {
  readonly afterUs: number;
  readonly cost: number;
  readonly verify: (then: Decision) => void;
}

/** Runs the steps, and checks the headers of each. Returns the number of steps that had any. */
async function runHistory(history: History, stepsToRun: readonly Step[]): Promise<number> {
  let stepsWithHeaders = 0;
  for (const step of stepsToRun) {
    history.nowUs += step.gapUs;
    const description = history.limiter.describe("api", step.key);
    const result = await history.step(step);

    const headers = rateLimitHeaders(result.decision, description);
    if (Object.keys(headers).length > 0) stepsWithHeaders += 1;

    const promises = checkHeaders(headers, description, result);
    if (step.probe) await history.lookAhead(promises, step.key);
  }

  await history.limiter.close();
  return stepsWithHeaders;
}

const everyKind: Record<string, fc.Arbitrary<Limit>> = { ...limits, permits };
const HISTORIES = 300;

for (const [name, mainLimit] of Object.entries(everyKind)) {
  it(`valid, within their ranges, and never too early: ${name}`, async () => {
    let stepsWithHeaders = 0;

    await fc.assert(
      fc.property(policiesOf(mainLimit), anyLimit, steps, async (policy, vipLimit, stepsToRun) => {
        stepsWithHeaders += await runHistory(new History(policy, [vipLimit]), stepsToRun);
      }),
      { numRuns: HISTORIES },
    );

    assert.ok(stepsWithHeaders > HISTORIES, `only ${stepsWithHeaders} steps had headers`);
  });
}

// Checking the headers

type Headers = ReturnType<typeof rateLimitHeaders>;

/** Checks the headers, and returns their promises. */
function checkHeaders(
  headers: Headers,
  description: PolicyDescription,
  result: StepResult,
): Peek[] {
  const { decision } = result;
  const hasQuota =
    !description.shadow && (description.limits.length > 0 || decision.limitName === "blocked");
  assert.equal("RateLimit" in headers, hasQuota);
  assert.equal("RateLimit-Policy" in headers, hasQuota);
  assert.equal("Retry-After" in headers, !decision.allowed && decision.retryAfterMs !== null);
  if (!hasQuota) return [];

  validatePolicy(headers["RateLimit-Policy"]!, description);
  const t = validateRateLimit(headers.RateLimit!, decision);

  const isFutile = (decision.retryAfterMs ?? Number.POSITIVE_INFINITY) > 1_000 * MAX_WAIT_S;
  assert.equal(headers["X-Should-Retry"], isFutile ? "false" : undefined);
  if (isFutile) {
    const max = decision.retryAfterMs === null ? 0 : MAX_WAIT_S;
    assert.equal(Number(headers["Retry-After"] ?? 0), max);
    assert.ok(Number(t ?? 0) <= max);
    return [];
  }

  const promises = t === undefined ? [] : checkTimeUntilMore(description, decision, t);
  const retryAfter = headers["Retry-After"];
  if (retryAfter === undefined) return promises;

  assert.ok(t === undefined || Number(retryAfter) >= Number(t), "Retry-After is never before t");
  return [...promises, ...checkRetryAfter(retryAfter, description, result)];
}

/** Checks that RateLimit has only the item of the decision. Returns its `t`. */
function validateRateLimit(field: string, decision: Decision): unknown {
  const [[name, parameters], ...others] = itemsOf(field) as [Parsed, ...Parsed[]];
  const { r, t, ...rest } = Object.fromEntries(parameters);
  assert.equal(name, decision.limitName);
  assert.equal(r, decision.remaining);
  assert.deepEqual(others, [], "no further items");
  assert.deepEqual(rest, {}, "no further parameters");
  return t;
}

/** Retry-After promises that the same request is then allowed. */
function checkRetryAfter(
  retryAfter: string,
  description: PolicyDescription,
  { decision, cost }: StepResult,
): Peek[] {
  assert.match(retryAfter, /^[1-9]\d{0,14}$/, "a positive integer of up to 15 digits");

  // Nobody knows when a permit returns, so a denied reservation gets only a hint. A peek gets the end of a ttl.
  const decidingLimit = description.limits.find(({ name }) => name === decision.limitName);
  const isReservation = "ttlMs" in decision;
  if (decidingLimit?.algorithm === "concurrency" && isReservation) {
    assert.equal(retryAfter, "1");
    return [];
  }

  const verify = (then: Decision) => {
    // When a block ends, the policy's own limits apply, and may deny as well.
    const hasBlockEnded = decision.limitName === "blocked" && then.limitName !== "blocked";
    assert.ok(then.allowed || hasBlockEnded, "at Retry-After");
  };
  return [{ afterUs: Number(retryAfter) * 1_000_000, cost, verify }];
}

type Parsed = [name: string, parameters: Map<string, unknown>];

function itemsOf(field: string): Parsed[] {
  return parseList(field).map((item) => {
    const [value, parameters] = item as Item;
    assert.ok(typeof value === "string" && parameters instanceof Map);
    return [value, parameters];
  });
}

/** Checks that RateLimit-Policy lists the limits of the key, with their windows rounded up to seconds. */
function validatePolicy(field: string, { limits: described }: PolicyDescription): void {
  const items = itemsOf(field);
  if (described.length === 0) {
    assert.deepEqual(items, [["blocked", new Map([["q", 0]])]]);
    return;
  }
  assert.equal(items.length, described.length);
  items.forEach(([name, parameters], index) => {
    const limit = described[index]!;
    const { q, w, ...rest } = Object.fromEntries(parameters);
    assert.equal(name, limit.name);
    assert.equal(q, limit.limit);
    const soft = limit.soft ? { "tidegate-soft": true } : {};
    if (limit.algorithm === "concurrency") {
      assert.equal(w, undefined);
      assert.deepEqual(rest, { qu: "concurrent-requests" });
      return;
    }

    assert.deepEqual(rest, soft);
    validateSeconds(w);
    assert.ok(Number(w) * 1_000 >= limit.windowMs);
    // A month is described as 28 days, and may have three more.
    const extraS = limit.windowMs === 28 * DAY_S * 1_000 ? 3 * DAY_S : 0;
    assert.ok((Number(w) - extraS - 1) * 1_000 < limit.windowMs);
  });
}

/** After `t` there are more units. If the decision's numbers allow an exact answer, there are none a second earlier. */
function checkTimeUntilMore(
  description: PolicyDescription,
  decision: Decision,
  t: unknown,
): Peek[] {
  validateSeconds(t);
  const { limitName, remaining, resetAfterMs } = decision;
  assert.ok(Number(t) <= Math.ceil(resetAfterMs / 1_000));
  const decidingLimit = description.limits.find((limit) => limit.name === limitName);
  if (decidingLimit === undefined) return [];

  const peeks: Peek[] = [];
  const expectAfter = (afterUs: number, verify: (remaining: number) => void) => {
    const verifySame = (then: Decision) => {
      // If another limit decides by then, the peek says nothing about this one.
      if (then.limitName === limitName) verify(then.remaining);
    };
    if (afterUs > 0) peeks.push({ afterUs, cost: 0, verify: verifySame });
  };

  expectAfter(Number(t) * 1_000_000 + ROUNDING_US, (then) => {
    assert.ok(then > remaining, "more at t");
  });

  if (decision.retryAfterMs) {
    assert.equal(t, Math.ceil(Math.min(decision.retryAfterMs / 1_000, MAX_WAIT_S)));
  } else if (EXACT_ALGORITHMS.has(decidingLimit.algorithm) || decision.nextUnitAfterMs) {
    expectAfter((Number(t) - 1) * 1_000_000 - ROUNDING_US, (then) => {
      assert.ok(then <= remaining, "no more before t");
    });
  }
  return peeks;
}

/** The algorithms whose decisions tell exactly when the next unit comes. */
const EXACT_ALGORITHMS: ReadonlySet<string> = new Set([
  "token-bucket",
  "leaky-bucket",
  "fixed-window",
  "calendar-window",
]);

function validateSeconds(value: unknown): void {
  assert.ok(typeof value === "number" && Number.isInteger(value) && value >= 1);
}
