// What happens to a key's count if its limits change, in every store. New numbers keep the count, while another
// algorithm or window has a count of its own. Limits change with a deployment, or when a request chooses a plan or
// brings its own. Each test has one key in an empty store, and calls it as check(time, policy, cost). Limits are
// written as fixed(units, window).

import assert from "node:assert/strict";
import { calendarWindow } from "tidegate";
import { test } from "vitest";
import { changingLimitsContract } from "./changing-limits-contract.ts";
import {
  ALGORITHMS,
  bucket,
  chooserOf,
  DAY,
  fixed,
  HOUR,
  MINUTE,
  type OpenStore,
  openKey,
  policyOf,
  sliding,
  WINDOWS,
} from "./key-under-limits.ts";

export function changedLimitsContract(numRuns: number, openStore: OpenStore): void {
  matchingContract(openStore);
  lockoutContract(openStore);
  settlementContract(openStore);
  changingLimitsContract(numRuns, openStore);
}

/** Which count of the old limits does each new limit continue? */
function matchingContract(openStore: OpenStore): void {
  for (const kind of [sliding, bucket]) {
    test(`a request's 10 a day become 25, beside a rule for the minute: ${kind.name}`, async () => {
      const { countAllowed } = await openKey(openStore);
      const choose = chooserOf([fixed(100, HOUR)]);

      const allowed = [];
      for (const limit of [kind(10, DAY), kind(5, MINUTE), kind(25, DAY)])
        allowed.push(
          await countAllowed([choose({ limits: [limit] })], { count: 26, from: 12 * HOUR }),
        );

      // The raised daily rule continues the count of the first.
      assert.deepEqual(allowed, [10, 5, 25 - 10]);
    });
  }

  test("a request's rules for the minute and the day count apart, whatever the policy has", async () => {
    const daily = fixed(10, DAY);
    for (const usual of [[fixed(100, MINUTE)], [fixed(100, MINUTE), fixed(1_000, DAY)]]) {
      for (const other of [daily, { ...daily, name: "exports" }]) {
        const { countAllowed } = await openKey(openStore);
        const choose = chooserOf(usual);
        assert.equal(await countAllowed([choose({ limits: [fixed(5, MINUTE)] })], { count: 6 }), 5);
        assert.equal(await countAllowed([choose({ limits: [other] })], { count: 11 }), 10);
      }
    }
  });

  test("limits keep their counts if their order and numbers change at once", async () => {
    const { check, peek } = await openKey(openStore);
    await check(HOUR, policyOf(bucket(10, MINUTE), sliding(20, DAY)), 7);
    await check(2 * HOUR, policyOf(bucket(10, MINUTE), sliding(20, DAY)), 2);

    const changed = policyOf(fixed(100, HOUR), sliding(100, DAY), bucket(100, MINUTE));
    const { limits } = await peek(2 * HOUR, changed, 0);

    assert.deepEqual(
      limits!.map(({ remaining }) => remaining),
      // The hourly limit is new. The daily one has counted 7 + 2, and the bucket had refilled before the 2.
      [100, 100 - 7 - 2, 100 - 2],
    );
  });

  test("a limit of a list keeps its count if it gets or loses its name", async () => {
    for (const kind of ALGORITHMS) {
      const daily = kind(10, DAY);
      const named = policyOf(kind(50, HOUR), { ...daily, name: "day" });
      const unnamed = policyOf(daily, kind(50, HOUR));
      for (const policies of [
        [named, unnamed],
        [unnamed, named],
        [policyOf(daily), named],
      ]) {
        const { countAllowed } = await openKey(openStore);
        assert.equal(await countAllowed(policies, { count: 12, from: HOUR }), 10, kind.name);
      }
    }
  });

  test("a limit keeps its count if it is renamed, also while both names are in use", async () => {
    const monthly = (limit: number) => calendarWindow({ limit, per: "month" });
    for (const kind of [...ALGORITHMS, monthly]) {
      const { countAllowed } = await openKey(openStore);
      const [before, after] = ["month", "monthly"].map((name) =>
        policyOf({ ...kind(10, 30 * DAY), name }, fixed(50, HOUR)),
      );

      assert.equal(await countAllowed([before!], { count: 6, from: HOUR }), 6, kind.name);
      assert.equal(await countAllowed([after!, before!], { count: 12, from: HOUR }), 4, kind.name);
    }
  });

  test("a new name starts a new count if several limits of its period go or come", async () => {
    const named = (...names: string[]) =>
      policyOf(...names.map((name) => ({ ...fixed(10, DAY), name })));
    const changes = [
      { before: named("a", "b"), after: named("c"), left: 10 },
      { before: named("a"), after: named("b", "c"), left: 10 },
      { before: named("a", "b"), after: named("c", "b"), left: 4 },
    ];
    for (const { before, after, left } of changes) {
      const { check, peek } = await openKey(openStore);
      await check(HOUR, before, 6);
      assert.equal((await peek(HOUR, after, 0)).limits![0]!.remaining, left);
    }
  });

  test("two buckets that get names and capacities at once keep their own levels", async () => {
    const { check, peek } = await openKey(openStore);
    const [fast, slow] = [bucket(10, MINUTE), bucket(20, DAY)];
    await check(0, policyOf(fast, slow), 7);
    await check(MINUTE, policyOf(fast, slow), 2);

    const named = [slow, fast].map((limit, index) => ({
      ...limit,
      capacity: 100,
      name: `n${index}`,
    }));
    const { limits } = await peek(MINUTE, policyOf(...named), 0);

    assert.deepEqual(
      limits!.map(({ remaining }) => remaining),
      // Only the fast bucket had refilled before the second check.
      [100 - 7 - 2, 100 - 2],
    );
  });

  test("under another period a bucket keeps its level, while a window counts apart until an undo", async () => {
    for (const kind of ALGORITHMS) {
      for (const period of [MINUTE, DAY]) {
        const { check } = await openKey(openStore);
        await check(12.5 * HOUR, policyOf(kind(100, HOUR)), 80);

        const changed = (await check(12.5 * HOUR, policyOf(kind(150, period)))).remaining;
        const undone = (await check(12.5 * HOUR, policyOf(kind(120, HOUR)))).remaining;

        const expected =
          kind === bucket
            ? { changed: 150 - 80 - 1, undone: 120 - 80 - 2 }
            : { changed: 150 - 1, undone: 120 - 80 - 1 };
        assert.deepEqual({ changed, undone }, expected, `${kind.name}, ${period}`);
      }
    }
  });
}

/** A change must not deny a key for longer than its limits call for. */
function lockoutContract(openStore: OpenStore): void {
  const downgrades = [
    {
      name: "its capacity and rate fall",
      large: bucket(1_000, 10_000),
      small: bucket(10, 10_000),
      waitMs: 1_000,
    },
    {
      name: "only its capacity falls",
      large: { ...bucket(10, 10_000), capacity: 1_000 },
      small: bucket(10, 10_000),
      waitMs: 1_000,
    },
    {
      name: "the plan for the night ends",
      large: bucket(10_000, HOUR),
      small: bucket(100, HOUR),
      waitMs: 36_000,
    },
  ];
  for (const { name, large, small, waitMs } of downgrades) {
    test(`an empty bucket waits for one unit if ${name}, and an undo does not fill it`, async () => {
      const { check } = await openKey(openStore);
      const choose = chooserOf([small], { large: [large] });
      const [usual, raised] = [choose({}), choose({ plan: "large" })];

      assert.equal((await check(0, raised, raised.maxCost)).allowed, true);
      assert.equal((await check(0, usual)).retryAfterMs, waitMs);
      assert.equal((await check(0, raised)).allowed, false);
      assert.equal((await check(0, usual)).retryAfterMs, waitMs);

      assert.equal((await check(waitMs, usual)).allowed, true);
      assert.equal((await check(waitMs, usual)).allowed, false);
    });
  }

  test("a lowered bucket is not emptied again if another limit of its list changes", async () => {
    const { check } = await openKey(openStore);
    const small = bucket(10, 10_000);
    await check(0, policyOf({ ...small, capacity: 1_000 }), 1_000);
    await check(0, policyOf(small));
    assert.equal((await check(10_000, policyOf(small, fixed(50, DAY)), 10)).allowed, true);
  });

  test("a key that used up 1,000 a month is served at once under 1,000 a day, six days later", async () => {
    const calendar = (limit: number, ms: number) =>
      calendarWindow({ limit, per: ms > DAY ? "month" : "day" });
    for (const kind of [...ALGORITHMS, calendar]) {
      const { check } = await openKey(openStore);
      await check(9 * HOUR, policyOf(kind(1_000, 30 * DAY)), 1_000);
      const { remaining } = await check(6 * DAY + 9 * HOUR, policyOf(kind(1_000, DAY)));
      // The bucket has refilled a fifth in six days. A window of another length starts empty.
      assert.equal(remaining, (kind === bucket ? 1_000 / 5 : 1_000) - 1, kind.name);
    }
  });

  test("after a sliding 10 a day was 50 for an hour, a key is served 25 hours later", async () => {
    for (const from of [0, 9 * HOUR, 22 * HOUR]) {
      const { check, peek } = await openKey(openStore);
      const usual = policyOf(sliding(10, DAY));
      await check(from, usual);
      await check(from, policyOf(sliding(50, DAY)), 20);

      assert.equal((await peek(from + HOUR, usual, 1)).allowed, false);
      assert.equal((await check(from + 25 * HOUR, usual)).allowed, true);
    }
  });

  test("a key that alternates between plans of 10 and 100 a minute is never denied at 4 a minute", async () => {
    const { countAllowed } = await openKey(openStore);
    const choose = chooserOf([sliding(10, MINUTE)], { pro: [sliding(100, MINUTE)] });
    const policies = [choose({}), choose({ plan: "pro" })];
    assert.equal(await countAllowed(policies, { count: 240, every: 15_000 }), 240);
  });

  test("in a rolling deployment from 10/s to 30/s, a key is never denied at 6/s", async () => {
    const { countAllowed } = await openKey(openStore);
    const policies = [10, 30].map((limit) => policyOf(sliding(limit, 1_000)));
    assert.equal(await countAllowed(policies, { count: 80, every: 167 }), 80);
  });

  test("if 1,000 a day become 100 an hour, the units of the morning do not fill the hour", async () => {
    for (const kind of WINDOWS) {
      const { check } = await openKey(openStore);
      for (let hour = 0; hour < 5; hour += 1)
        await check(hour * HOUR, policyOf(kind(1_000, DAY)), 100);
      assert.equal((await check(8 * HOUR, policyOf(kind(100, HOUR)), 85)).allowed, true, kind.name);
    }
  });
}

/** A reservation is made under one limit, and settled under another. */
function settlementContract(openStore: OpenStore): void {
  const usual = bucket(100_000, MINUTE);
  const ofBucket = { before: usual, estimate: 64_000, used: 500 };
  const ofWindow = { estimate: 15, used: 5 };
  const cases = [
    { name: "a faster bucket", ...ofBucket, after: { ...usual, refill: "200000/m" }, left: 99_500 },
    { name: "a slower bucket", ...ofBucket, after: { ...usual, refill: "1000/h" }, left: 99_500 },
    { name: "a larger bucket", ...ofBucket, after: { ...usual, capacity: 200_000 }, left: 199_500 },
    {
      name: "a smaller bucket, until it is full",
      ...ofBucket,
      after: bucket(10_000, MINUTE),
      left: 10_000,
    },
    {
      name: "a sliding window that was a log",
      ...ofWindow,
      before: sliding(20, MINUTE),
      after: sliding(30, MINUTE),
      left: 25,
    },
    {
      name: "a sliding window that became a log",
      ...ofWindow,
      before: sliding(30, MINUTE),
      after: sliding(20, MINUTE),
      left: 15,
    },
  ];
  for (const { name, before, after, estimate, used, left } of cases) {
    test(`the rest of an estimate comes back to ${name}`, async () => {
      const { peek, reserve, settle } = await openKey(openStore);

      await reserve(5_000, policyOf(before), estimate);
      await settle(policyOf(after), used);

      assert.equal((await peek(5_000, policyOf(after), 0)).remaining, left);
    });
  }

  test("the rest of an estimate frees no units of a new window", async () => {
    const { check, reserve, settle } = await openKey(openStore);
    const hourly = policyOf(fixed(100, HOUR));

    await reserve(0, policyOf(fixed(100, MINUTE)), 60);
    await check(0, hourly, 80);
    await settle(hourly, 5);

    assert.equal((await check(0, hourly)).remaining, 100 - 80 - 1);
  });
}
