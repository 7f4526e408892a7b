// The header writer over random histories of a real limiter: policies of every algorithm, with soft limits, shadow mode
// and overrides. Its headers can be parsed, stay in their ranges, and never promise units too early.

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

const units = (max: number) => fc.integer({ min: 1, max });
const rate = fc
  .record({ units: units(1_000), per: fc.constantFrom("s", "m", "500ms", "h", "7s") })
  .map(({ units: some, per }) => `${some}/${per}`);
const window = fc.record({
  limit: units(40),
  window: fc.oneof(units(2_000), units(100_000)).map((ms) => `${ms}ms`),
  soft: fc.boolean(),
});

/** Limits by algorithm. Permits are apart, since they need other calls. */
const limits: Record<string, fc.Arbitrary<Limit>> = {
  "token bucket": fc
    .record({ capacity: units(1_000), refill: rate, soft: fc.boolean() })
    .map(tokenBucket),
  "leaky bucket": fc.record({ queue: fc.nat(40), rate }).map(leakyBucket),
  "fixed window": window.map(fixedWindow),
  "sliding window": window.map(slidingWindow),
  "sliding log": window.map(slidingLog),
  calendar: fc
    .record({
      limit: units(40),
      per: fc.constantFrom("day", "week", "month"),
      timeZone: fc.constantFrom("UTC", "Europe/Berlin"),
      soft: fc.boolean(),
    })
    .map(calendarWindow),
};
const anyLimit = fc.oneof(...Object.values(limits));
const permits = fc
  .record({ limit: units(6), ttl: units(60_000).map((ms) => `${ms}ms`) })
  .map(concurrency);

/** Policies of a kind, and half of them of that alone, since a decision is about one limit only. */
function policiesOf(one: fc.Arbitrary<Limit>): fc.Arbitrary<PolicyOptions> {
  return fc.record({
    limits: fc.oneof(
      one.map((limit) => [limit]),
      fc
        .tuple(one, fc.array(anyLimit, { minLength: 1, maxLength: 2 }))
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
  /** Whether to check the promise when its time has come. */
  readonly probe: boolean;
}

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    gapUs: fc.oneof(fc.nat(3_000), fc.nat(1_000_000), fc.nat(40_000_000)),
    call: fc.constantFrom("check", "check", "check", "peek", "settle", "release"),
    cost: fc.oneof(fc.nat(3), fc.nat(60)),
    key: fc.constantFrom("k", "k", "k", "vip", "free", "bad", "out"),
    probe: fc.boolean(),
  }),
  { minLength: 1, maxLength: 25 },
);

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
      { key: "free", unlimited: true },
      { key: "bad", blocked: true },
      { key: "out", blocked: true, until: START_US / 1_000 + 45_678 },
    ];
    this.limiter = createLimiter({
      policies: { api: { ...policy, overrides } },
      store: memoryStore({ clock }),
      clock,
    });
  }

  /** Runs a step. Returns its decision and cost. */
  async step({ call, cost, key }: Step): Promise<{ decision: Decision; cost: number }> {
    const request = { policy: "api", key };
    if (call === "peek") return { decision: await this.peek(key, cost), cost };

    if (!this.#hasPermits) {
      if (call !== "settle")
        return { decision: await this.limiter.check({ ...request, cost }), cost };
      const reservation = await this.limiter.reserve({ ...request, cost: 1 });
      return { decision: await this.limiter.settle(reservation, cost), cost: 0 };
    }

    const held = this.#held.pop();
    if (call === "release" && held !== undefined) await this.limiter.settle(held);
    const permitCost = Math.max(cost, 1);
    const permit = await this.limiter.reserve({ ...request, cost: permitCost });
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

/** The expected result of a peek at `cost` after a while. */
interface Peek {
  readonly afterUs: number;
  readonly cost: number;
  readonly verify: (then: Decision) => void;
}

const everyKind: Record<string, fc.Arbitrary<Limit>> = { ...limits, permits };

for (const [name, one] of Object.entries(everyKind)) {
  it(`valid, within their ranges, and never too early: ${name}`, async () => {
    let told = 0;
    await fc.assert(
      fc.property(policiesOf(one), anyLimit, steps, async (policy, vip, all) => {
        const history = new History(policy, [vip]);
        for (const step of all) {
          history.nowUs += step.gapUs;
          const description = history.limiter.describe("api", step.key);
          const { decision, cost } = await history.step(step);
          const headers = rateLimitHeaders(decision, description);
          if (Object.keys(headers).length > 0) told += 1;
          const peeks = check(description, decision, cost, headers);
          if (step.probe) await history.lookAhead(peeks, step.key);
        }
        await history.limiter.close();
      }),
      { numRuns: 300 },
    );
    assert.ok(told > 300, `${told} times something was told`);
  });
}

type Headers = ReturnType<typeof rateLimitHeaders>;

/** Checks the headers, and returns their promises. */
function check(
  description: PolicyDescription,
  decision: Decision,
  cost: number,
  headers: Headers,
): Peek[] {
  const isBlocked = decision.limitName === "blocked";
  const isTold = !description.shadow && (description.limits.length > 0 || isBlocked);
  assert.equal("RateLimit" in headers, isTold);
  assert.equal("RateLimit-Policy" in headers, isTold);
  assert.equal("Retry-After" in headers, !decision.allowed && decision.retryAfterMs !== null);
  if (!isTold) return [];

  validatePolicy(headers["RateLimit-Policy"]!, description);
  const [[name, parameters], ...others] = itemsOf(headers.RateLimit!) as [Parsed, ...Parsed[]];
  const { r, t, ...rest } = Object.fromEntries(parameters);
  assert.equal(name, decision.limitName);
  assert.equal(r, decision.remaining);
  assert.deepEqual(others, [], "no further items");
  assert.deepEqual(rest, {}, "no further parameters");

  const isFutile = (decision.retryAfterMs ?? Number.POSITIVE_INFINITY) > 1_000 * MAX_WAIT_S;
  assert.equal(headers["X-Should-Retry"], isFutile ? "false" : undefined);
  if (isFutile) {
    const max = decision.retryAfterMs === null ? 0 : MAX_WAIT_S;
    assert.equal(Number(headers["Retry-After"] ?? 0), max);
    assert.ok(Number(t ?? 0) <= max);
    return [];
  }

  const peeks = t === undefined ? [] : checkMore(description, decision, t);
  const retryAfter = headers["Retry-After"];
  if (retryAfter === undefined) return peeks;

  assert.match(retryAfter, /^[1-9]\d{0,14}$/);
  assert.ok(t === undefined || Number(retryAfter) >= Number(t), "Retry-After is never before t");
  const bound = description.limits.find((limit) => limit.name === name);
  // The wait of a denied permit is a hint. That of a peek is the end of a ttl.
  if (bound?.algorithm === "concurrency" && "ttlMs" in decision) {
    assert.equal(retryAfter, "1");
    return peeks;
  }

  const verify = (then: Decision) => {
    // When a block ends, the policy's own limits apply, and may deny as well.
    assert.ok(then.allowed || (isBlocked && then.limitName !== "blocked"), "at Retry-After");
  };
  return [...peeks, { afterUs: Number(retryAfter) * 1_000_000, cost, verify }];
}

type Parsed = [name: string, parameters: Map<string, unknown>];

function itemsOf(field: string): Parsed[] {
  return parseList(field).map((item) => {
    const [value, parameters] = item as Item;
    assert.ok(typeof value === "string" && parameters instanceof Map);
    return [value, parameters];
  });
}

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
function checkMore(description: PolicyDescription, decision: Decision, t: unknown): Peek[] {
  validateSeconds(t);
  const { limitName, remaining, resetAfterMs } = decision;
  assert.ok(Number(t) <= Math.ceil(resetAfterMs / 1_000));
  const bound = description.limits.find((limit) => limit.name === limitName);
  if (bound === undefined) return [];
  const peeks: Peek[] = [];
  const peek = (afterUs: number, verify: (remaining: number) => void) => {
    const verifySame = (then: Decision) => {
      if (then.limitName === limitName) verify(then.remaining);
    };
    if (afterUs > 0) peeks.push({ afterUs, cost: 0, verify: verifySame });
  };

  peek(Number(t) * 1_000_000 + ROUNDING_US, (then) => {
    assert.ok(then > remaining, "more at t");
  });
  if (decision.retryAfterMs)
    assert.equal(t, Math.ceil(Math.min(decision.retryAfterMs / 1_000, MAX_WAIT_S)));
  else if (EXACT.has(bound.algorithm) || decision.nextUnitAfterMs) {
    peek((Number(t) - 1) * 1_000_000 - ROUNDING_US, (then) => {
      assert.ok(then <= remaining, "no more before t");
    });
  }
  return peeks;
}

/** The algorithms whose decisions tell exactly when the next unit comes. */
const EXACT: ReadonlySet<string> = new Set([
  "token-bucket",
  "leaky-bucket",
  "fixed-window",
  "calendar-window",
]);

function validateSeconds(value: unknown): void {
  assert.ok(typeof value === "number" && Number.isInteger(value) && value >= 1);
}
