// The contract of every store for `thresholds`: one decision reports each crossing, whichever call makes it.
//
// A threshold is a share of a limit, here mostly 80 % and 100 % of a quota of 100. The call that takes the spent units
// to it or beyond lists it in `crossed`. Units that a reservation only holds are not spent until it is settled. No
// limit returns a unit during a test.

import assert from "node:assert/strict";
import { type Decision, fixedWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { AGES, limitsOf, type OpenLimiter, policiesOf } from "./contract-policies.ts";

const thresholds = { quota: ["80%", "100%"] };
const quota = fixedWindow({ name: "quota", limit: 100, window: AGES });
/** A limit of 10 units in each algorithm that is no bucket. */
const WINDOWS_AND_LOGS = limitsOf(10).filter(({ algorithm }) => !algorithm.endsWith("bucket"));

/** Returns the thresholds that a decision reports as crossed. */
const crossedBy = ({ crossed = [] }: Decision) => crossed.map(({ threshold }) => threshold);

/** @param suite separates the policies of stores that share a server. */
export function thresholdsContract(open: OpenLimiter, suite: number): void {
  const limiterOf = policiesOf(open, `thresholds${suite}`);

  test("of concurrent checks, one reports each threshold of a window or a log", async () => {
    for (const limit of WINDOWS_AND_LOGS) {
      const burst = tokenBucket({ name: "burst", capacity: 11, refill: "1/1d" });
      const { limiter, request } = limiterOf([burst, { ...limit, name: "quota" }], { thresholds });

      const decisions = await Promise.all(Array.from({ length: 12 }, () => limiter.check(request)));

      // The eighth check reaches 80 % of 10.
      const { periodStart, periodEnd } = decisions[7]!.crossed![0]!;
      assert.ok(Date.parse(periodStart) < Date.parse(periodEnd));
      const crossing = { ...request, limitName: "quota", limit: 10, periodStart, periodEnd };
      assert.deepEqual(
        decisions.flatMap(({ crossed }, index) => (crossed ? [{ check: index + 1, crossed }] : [])),
        [
          { check: 8, crossed: [{ ...crossing, threshold: 0.8, used: 8 }] },
          { check: 10, crossed: [{ ...crossing, threshold: 1, used: 10 }] },
        ],
        limit.algorithm,
      );
    }
  });

  test("a denial reaches no threshold, and the true crossings follow later", async () => {
    for (const limit of WINDOWS_AND_LOGS) {
      const { limiter, request } = limiterOf([{ ...limit, name: "quota" }], { thresholds });
      const asked = { ...request, cost: 7 };
      await limiter.check(asked);

      assert.deepEqual(crossedBy(await limiter.check({ ...request, cost: 11 })), []);
      // 7 more units do not fit, so each of these is denied.
      const answers = [
        await limiter.peek(asked),
        await limiter.check(asked),
        await limiter.check([asked]),
        await limiter.reserve(asked),
      ];
      assert.deepEqual(answers.map(crossedBy), [[], [], [], []], limit.algorithm);

      assert.deepEqual(crossedBy(await limiter.check({ ...request, cost: 3 })), [0.8, 1]);
    }
  });

  test("a peek and a repeated id report no crossing", async () => {
    const { limiter, request } = limiterOf([quota], { thresholds });
    const asked = { ...request, cost: 80 };

    assert.deepEqual(crossedBy(await limiter.peek(asked)), []);
    assert.deepEqual(crossedBy(await limiter.check(asked, { id: "a" })), [0.8]);
    assert.deepEqual(crossedBy(await limiter.check(asked, { id: "a" })), []);
    assert.deepEqual(crossedBy(await limiter.settle({ ...asked, id: "a" }, 100)), [1]);
  });

  test("an estimate crosses no threshold, and its settlement does so once", async () => {
    const { limiter, request } = limiterOf([quota], { thresholds });
    const estimate = await limiter.reserve({ ...request, cost: 90 });
    assert.deepEqual(crossedBy(estimate), []);
    assert.deepEqual(crossedBy(await limiter.check({ ...request, cost: 10 })), []);

    assert.deepEqual(crossedBy(await limiter.settle(estimate, 1)), []);

    // 10 + 1 units are spent, so 69 more make 80.
    const reachesEighty = await limiter.reserve({ ...request, cost: 69 });
    const overruns = await limiter.reserve(request);
    assert.deepEqual(crossedBy(await limiter.settle(reachesEighty)), [0.8]);
    assert.deepEqual(crossedBy(await limiter.settle(reachesEighty)), []);

    const { crossed } = await limiter.settle(overruns, 500);
    const { periodStart, periodEnd } = (await limiter.usage(request)).limits[0]!;
    assert.deepEqual(crossed, [
      {
        ...request,
        limitName: "quota",
        threshold: 1,
        limit: 100,
        used: 10 + 1 + 69 + 500,
        periodStart,
        periodEnd,
      },
    ]);
  });

  test("a check beside an open reservation reports its crossing", async () => {
    const { limiter, request } = limiterOf([quota], { thresholds });
    await limiter.reserve({ ...request, cost: 20 });

    assert.deepEqual(crossedBy(await limiter.check({ ...request, cost: 79 })), []);
    assert.deepEqual(crossedBy(await limiter.check(request)), [0.8]);
  });

  test("a soft limit and a charge afterwards report all thresholds that they pass", async () => {
    for (const soft of [true, false]) {
      const { limiter, request } = limiterOf([{ ...quota, soft }], { thresholds });
      const asked = { ...request, cost: 150 };
      assert.deepEqual(crossedBy(await limiter.check(asked, { chargeDenied: !soft })), [0.8, 1]);
      assert.deepEqual(crossedBy(await limiter.check(asked)), [], "nor does a cached denial");
    }
  });

  test("a list reports the crossings of all its keys and units, and none if it is denied", async () => {
    const tokens = { ...quota, name: "tokens", unit: "tokens" };
    const { limiter, policy } = limiterOf([quota, tokens], {
      // Each entry costs one call, so two entries of a key reach 2 % of its quota.
      thresholds: { quota: [0.02], tokens: [0.8] },
    });
    const requestOf = (key: string, tokens: number) => ({ policy, key, cost: { tokens } });

    assert.equal(
      (await limiter.check([requestOf("a", 80), requestOf("b", 101)])).crossed,
      undefined,
    );

    const { crossed, parts } = await limiter.check([
      requestOf("a", 40),
      requestOf("a", 40),
      requestOf("b", 80),
    ]);
    for (const crossing of crossed!) assert.equal(crossing.policy, policy);
    const names = crossed!.map(({ key, limitName }) => `${key} ${limitName}`);
    assert.deepEqual(names.sort(), ["a quota", "a tokens", "b tokens"]);
    assert.deepEqual(
      parts!.flatMap((part) => crossedBy(part!)),
      [],
    );
  });

  test("a settlement reports no limit that is no longer in force", async () => {
    const { limiter, policy, request } = limiterOf([{ ...quota, unit: "tokens" }], { thresholds });
    const reservation = await limiter.reserve({ ...request, cost: { tokens: 90 } });
    limiter.setOverride(policy, "k", { limits: [{ ...quota, name: "calls" }], only: true });

    assert.deepEqual(crossedBy(await limiter.settle(reservation)), []);
  });

  test("a threshold is crossed again after a refund or a raise", async () => {
    const plans = { pro: [{ ...quota, limit: 200 }] };
    const { limiter, request } = limiterOf([quota], { thresholds, plans });
    await limiter.check({ ...request, cost: 80 });

    assert.deepEqual(crossedBy(await limiter.refund(request)), []);
    assert.deepEqual(crossedBy(await limiter.check(request)), [0.8]);

    // 80 + 80 units are 80 % of the larger limit.
    assert.deepEqual(crossedBy(await limiter.check({ ...request, plan: "pro", cost: 80 })), [0.8]);
  });
}
