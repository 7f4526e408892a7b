// Which limit of a policy an override replaces. They are matched by id: a limit's name, or else its unit and window,
// such as "/1m" or "tokens/1d". A limit with a new name is added instead. If the policy changes, the override follows
// its limit to the new id where that is unambiguous, and otherwise causes a warning.

import assert from "node:assert/strict";
import {
  burst,
  concurrency,
  createLimiter,
  fixedWindow,
  type Limit,
  type LimitChoice,
  type PolicyOptions,
} from "tidegate";
import { test } from "vitest";

const per = (window: string, limit: number, name?: string) => fixedWindow({ limit, window, name });

/** Creates a limiter. `overrideWith` sets the limits of one key, and `sizes` lists the units that each allows. */
function createApi(api: PolicyOptions) {
  const warnings: string[] = [];
  const limiter = createLimiter({
    policies: { api },
    telemetry: { onWarning: ({ message }) => warnings.push(message) },
  });
  return {
    limiter,
    warnings,
    overrideWith: (...limits: Limit[]) => limiter.setOverride("api", "k", { limits }),
    sizes: (choice?: LimitChoice) =>
      limiter.describe("api", "k", choice).limits.map(({ limit }) => limit),
  };
}

test("two limits with one id are rejected in a policy, a plan, an override and a request", () => {
  const twins = [per("1m", 1), per("60s", 2)];
  const limits = [per("1m", 1)];
  for (const act of [
    () => createApi({ limits: twins }),
    () => createApi({ limits, plans: { pro: twins } }),
    () => createApi({ limits }).overrideWith(...twins),
    () => createApi({ limits }).sizes({ limits: twins }),
  ]) {
    assert.throws(act, /"\/1m" twice; give these limits names/);
  }
});

test("a burst needs no name, also in an override", () => {
  const { overrideWith, sizes } = createApi({
    limits: burst({ rate: "10/s", upTo: "15/s", for: "5s" }),
  });
  overrideWith({ algorithm: "burst", rate: "100/s", upTo: "150/s", for: "5s" });
  // A burst is two buckets: one for its five seconds, and one for the peak rate.
  assert.deepEqual(sizes(), [100 + 5 * (150 - 100), 150]);
});

test("a limit that matches none is rejected with the ids", () => {
  const limits = [per("1m", 5), per("1d", 100, "day")];
  const { overrideWith } = createApi({ limits });
  for (const limit of [per("1h", 9), per("1d", 9), per("1h", 9, "/1s")]) {
    assert.throws(() => overrideWith(limit), /"\/1m" or "day", got/);
    assert.throws(
      () => createApi({ limits, overrides: [{ key: "k", limits: [limit] }] }),
      /"\/1m" or "day", got/,
    );
  }
});

test("a name chooses the limit to replace, or adds one", () => {
  const { overrideWith, sizes } = createApi({ limits: [per("1m", 5), per("1d", 100, "day")] });

  // "api-1m" is the name that the unnamed limit has in decisions.
  const expected = { "/1m": [9, 100], "api-1m": [9, 100], day: [5, 9], more: [5, 100, 9] };
  for (const [name, after] of Object.entries(expected)) {
    overrideWith(per("1h", 9, name));
    assert.deepEqual(sizes(), after, name);
  }
});

test("an id that the policy lacks adds nothing, but applies to a request that brings such a limit", () => {
  const { overrideWith, sizes } = createApi({ limits: [per("1m", 5), per("1d", 100, "day")] });

  overrideWith(per("1h", 9, "/1h"));
  assert.deepEqual(sizes(), [5, 100]);
  assert.deepEqual(sizes({ limits: [per("1h", 1)] }), [9]);
});

test("a policy's only limit is not replaced by permits, by another unit, or if two limits could be meant", () => {
  const { overrideWith } = createApi({ limits: [per("1m", 5)] });
  for (const limits of [
    [concurrency({ limit: 1, ttl: "1m" })],
    [{ ...per("1m", 9), unit: "tokens" }],
    [per("1s", 1), per("1h", 9)],
  ]) {
    assert.throws(() => overrideWith(...limits), /must match the id of a limit, "\/1m"/);
  }
});

const dailyTokens = (name?: string) => ({ ...per("1d", 100, name), unit: "tokens" });

test("an override never switches off the limit of another unit", () => {
  for (const { inPolicy, inOverride } of [
    { inPolicy: undefined, inOverride: "tokens/1d" },
    { inPolicy: undefined, inOverride: "api" },
    { inPolicy: "day", inOverride: "day" },
  ]) {
    const { overrideWith } = createApi({ limits: [dailyTokens(inPolicy)] });
    assert.throws(
      () => overrideWith(per("1d", 900, inOverride)),
      /unit must be "tokens", as in the limit/,
    );
  }
});

test("a limit that changes its unit under an override is no longer replaced", () => {
  const { limiter, overrideWith, sizes, warnings } = createApi({ limits: [per("1d", 5, "day")] });
  overrideWith(per("1d", 9, "day"));
  limiter.setPolicy("api", { limits: [dailyTokens("day")] });
  assert.deepEqual(sizes(), [100, 9]);
  assert.equal(warnings.length, 1);
});

test("an override of a plan's limit leaves the other plans alone, and warns once", () => {
  const { overrideWith, sizes, warnings } = createApi({
    limits: [per("1m", 5)],
    plans: { pro: [per("1d", 100), per("1m", 50)] },
  });

  overrideWith(per("1d", 900));
  assert.deepEqual(sizes({ plan: "pro" }), [900, 50]);
  assert.equal(warnings.length, 0);

  // Without the plan, the override finds no limit to replace. Only the first lookup warns.
  assert.deepEqual(sizes(), [5]);
  assert.deepEqual(sizes(), [5]);
  assert.equal(warnings.length, 1);
});

test("an override whose limit is gone is reported, and replaces nothing until that returns", () => {
  const { limiter, overrideWith, sizes, warnings } = createApi({
    limits: [per("1m", 5), per("1d", 100)],
  });
  overrideWith(per("1m", 50));

  limiter.setPolicy("api", { limits: [per("1d", 100)] });
  assert.match(warnings.join(), /no longer has the limit "\/1m"/);
  assert.deepEqual(sizes(), [100]);

  limiter.setPolicy("api", { limits: [per("1d", 100), per("1m", 5)] });
  assert.deepEqual(sizes(), [100, 50]);
});

test("an override follows its limit to another id, and back", () => {
  const day = per("1d", 100);
  const tokens = { ...day, unit: "tokens" };
  for (const { before, after, expected } of [
    { before: [per("1s", 10)], after: [per("1m", 600)], expected: [50] },
    { before: [per("1s", 10)], after: [per("1m", 600, "burst")], expected: [50] },
    { before: [per("1s", 10, "burst")], after: [per("1s", 10)], expected: [50] },
    { before: [per("1s", 10), day], after: [per("1s", 10, "burst"), day], expected: [50, 100] },
    { before: [per("1s", 10), tokens], after: [per("1m", 600), tokens], expected: [50, 100] },
  ] as const) {
    const { limiter, overrideWith, sizes, warnings } = createApi({ limits: before });
    overrideWith(per("1s", 50, before[0].name));

    for (const limits of [after, before]) {
      limiter.setPolicy("api", { limits });
      assert.deepEqual(sizes(), expected);
      assert.deepEqual(warnings, []);
      assert.equal(limiter.describe("api", "k").limits[0]!.windowMs, 1_000);
    }
  }
});

test("an override does not follow to permits, to another unit, or if two limits could be meant", () => {
  for (const limits of [
    [concurrency({ limit: 1, ttl: "1m" })],
    [{ ...per("1s", 1), unit: "tokens" }],
    [per("1m", 1), per("1h", 1)],
  ]) {
    const { limiter, overrideWith, sizes, warnings } = createApi({ limits: [per("1s", 5)] });
    overrideWith(per("1s", 50));

    limiter.setPolicy("api", { limits });

    const policySizes = limits.map(() => 1);
    assert.deepEqual(sizes(), policySizes);
    assert.match(warnings.join(), /no longer has the limit/);
  }
});

test("an override follows in each plan, and leaves a plan's further limit alone", () => {
  const { limiter, overrideWith, sizes, warnings } = createApi({
    limits: [per("1s", 1)],
    plans: { pro: [per("1s", 2)] },
  });
  const changeTo = ({ standard, pro }: Record<"standard" | "pro", Limit[]>) =>
    limiter.setPolicy("api", { limits: standard, plans: { pro } });
  function assertBothPlansAreOverridden() {
    assert.deepEqual(sizes(), [50]);
    assert.deepEqual(sizes({ plan: "pro" }), [50]);
    assert.deepEqual(warnings, []);
  }
  overrideWith(per("1s", 50));

  changeTo({ standard: [per("1m", 1)], pro: [per("1s", 2)] });
  assertBothPlansAreOverridden();

  changeTo({ standard: [per("1m", 1)], pro: [per("1m", 2)] });
  assertBothPlansAreOverridden();

  // The override follows the standard limit to "/1d", which is also the id of the further limit of "pro".
  const pro = [per("1m", 2), per("1d", 2)];
  changeTo({ standard: [per("1m", 1)], pro });
  changeTo({ standard: [per("1d", 1)], pro });
  assert.deepEqual(sizes({ plan: "pro" }), [50, 2]);
});
