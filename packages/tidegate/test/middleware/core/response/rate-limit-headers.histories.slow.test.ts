// rateLimitHeaders() over random histories of a real limiter, with every algorithm, soft limits, shadow mode and
// overrides. After each step, the headers must be well-formed and agree with the decision. They also predict the
// future, such as that a retry passes after Retry-After. The test verifies that by moving the clock there and peeking.
// @module-tag release

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  type PolicyOptions,
  rateLimitHeaders,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { nameTwins } from "tidegate-test-support/name-twins";
import { it } from "vitest";
import { assertHeaders, predictionsOf } from "./header-rules.ts";
import { History, type Step } from "./history.ts";

const HISTORIES = 300;

const upTo = (max: number) => fc.integer({ min: 1, max });
const rate = fc
  .record({ units: upTo(1_000), per: fc.constantFrom("s", "m", "500ms", "h", "7s") })
  .map(({ units, per }) => `${units}/${per}`);
const window = fc.record({
  limit: upTo(40),
  window: fc.oneof(upTo(2_000), upTo(100_000)).map((ms) => `${ms}ms`),
  soft: fc.boolean(),
});

/** By algorithm, the limits that count units. Any of them can be added to a policy. */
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
      // A policy rejects two limits with the same window, unless they have names.
      fc
        .tuple(mainLimit, fc.array(anyLimit, { minLength: 1, maxLength: 2 }))
        .map(([first, more]) => nameTwins([first, ...more])),
    ),
    // One in four.
    shadow: fc.nat(3).map((number) => number === 0),
  });
}

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    gapUs: fc.oneof(fc.nat(3_000), fc.nat(1_000_000), fc.nat(40_000_000)),
    call: fc.constantFrom("check", "check", "check", "peek", "settle", "release"),
    cost: fc.oneof(fc.nat(3), fc.nat(60)),
    key: fc.constantFrom("k", "k", "k", "vip", "unlimited", "blocked", "paused"),
    verifiesPredictions: fc.boolean(),
  }),
  { minLength: 1, maxLength: 25 },
);

/** Runs the steps, and checks the headers of each. Returns the number of steps that had any. */
async function runHistory(history: History, stepsToRun: readonly Step[]): Promise<number> {
  let stepsWithHeaders = 0;
  for (const step of stepsToRun) {
    history.nowUs += step.gapUs;
    const description = history.limiter.describe("api", step.key);
    const { decision, cost } = await history.step(step);

    const headers = rateLimitHeaders(decision, description);
    if (Object.keys(headers).length > 0) stepsWithHeaders += 1;

    const response = { headers, decision, description };
    assertHeaders(response);
    if (step.verifiesPredictions) await history.verify(predictionsOf(response, cost), step.key);
  }

  await history.limiter.close();
  return stepsWithHeaders;
}

for (const [name, mainLimit] of Object.entries<fc.Arbitrary<Limit>>({ ...limits, permits })) {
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
