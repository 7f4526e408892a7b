// The memory of a sliding log is bounded. It has at most one entry for each unit of its limit, and one more in "debt":
// when later charges have put more than the limit in use.
//
// An "open key" runs the algorithm without a store, and shows its entries. Its times are in microseconds.

import assert from "node:assert/strict";
import { type Limit, slidingLog } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { numbersOf } from "../support/numbers-of.ts";
import { createOpenKey, type OpenKey } from "../support/test-key.ts";
import { costOf, instantOf, START_US, trafficArbitrary } from "../support/traffic.ts";

test("sliding log: units taken at one instant share an entry", () => {
  const key = createOpenKey(slidingLog({ limit: 5, window: "1s" }));
  for (let time = 0; time < 3; time += 1) assert.ok(key.take(START_US, 1));
  assert.equal(key.log.size, 1);

  assert.ok(key.take(START_US + 1, 1));
  assert.ok(key.take(START_US + 2, 1));
  assert.equal(key.log.size, 3);
});

test("sliding log: all charges beyond the limit share one more entry", () => {
  const fullLog = createOpenKey(slidingLog({ limit: 3, window: "1s" }));
  for (let time = 0; time < 3; time += 1) assert.ok(fullLog.take(START_US + time, 1));

  for (const after of [400_000, 500_000]) fullLog.charge(START_US + after, 1);

  assert.equal(fullLog.log.size, 4);
  assert.equal(
    fullLog.log.timeAt(3),
    START_US + 500_000,
    "of the later instant, for all its units",
  );
  assert.equal(fullLog.log.unitsAt(3), 2);
});

test("sliding log: beyond a soft limit, it has one entry for each hundredth of its window", () => {
  const key = createOpenKey(slidingLog({ limit: 3, window: "1s", soft: true }));
  for (let ms = 1; ms <= 3_000; ms += 1) {
    key.charge(START_US + 1_000 * ms, 1);
    // The 3 entries of the limit, 100 hundredths, and a partial one at each end of the window.
    assert.ok(key.log.size <= 3 + 100 + 2, `${key.log.size} entries`);
  }
});

// Besides taking and returning units, a history may make the limit soft for one take, change it, or step the clock
// back.
type Act = "take" | "charge" | "give" | "give-last" | "soft" | "raise" | "lower" | "step-back";

const actsArbitrary = fc.array(
  fc.constantFrom<Act[]>(
    ...(["take", "take", "take", "take", "charge", "charge", "give", "give-last"] as const),
    ...(["soft", "raise", "lower", "step-back"] as const),
  ),
  { minLength: 30, maxLength: 30 },
);

/** Asserts that a log has at most `max` entries, in order of time, and that its three summary numbers match them. */
function assertLogConsistent({ log, numbers }: OpenKey, max: number) {
  assert.ok(log.size <= max, `${log.size} entries of ${max}`);
  let sum = 0;
  for (let index = 0; index < log.size; index += 1) {
    assert.ok(log.unitsAt(index) >= 1);
    assert.ok(index === 0 || log.timeAt(index) > log.timeAt(index - 1), "one entry an instant");
    sum += log.unitsAt(index);
  }

  const isEmpty = log.size === 0;
  assert.equal(numbers.length, 3);
  const [used, newestAt, oldestAt] = numbers;
  assert.equal(used, sum);
  assert.equal(newestAt, isEmpty ? 0 : log.timeAt(log.size - 1));
  assert.equal(oldestAt, isEmpty ? 0 : log.timeAt(0));
}

/** Runs one operation on a log. `takenAtUs` collects the times of the allowed takes. */
function applyAct(
  key: OpenKey & { limit: Limit },
  kind: Exclude<Act, "step-back">,
  { now, cost, takenAtUs }: { now: number; cost: number; takenAtUs: number[] },
) {
  switch (kind) {
    case "take":
      if (key.take(now, cost)) takenAtUs.push(now);
      break;
    case "charge":
      key.charge(now, cost);
      break;
    case "give":
      // Give back units of the last take but one, which lie inside the log.
      key.give(now, cost, takenAtUs.at(-2) ?? now);
      break;
    case "give-last":
      key.give(now, cost);
      break;
    case "soft":
      key.limit = slidingLog({ ...ruleOf(key.limit), soft: true });
      key.take(now, cost);
      key.limit = slidingLog(ruleOf(key.limit));
      break;
    case "raise":
      key.limit = slidingLog({ ...ruleOf(key.limit), limit: numbersOf(key.limit).limit + 3 });
      break;
    case "lower":
      key.limit = slidingLog({
        ...ruleOf(key.limit),
        limit: Math.ceil(numbersOf(key.limit).limit / 2),
      });
      break;
  }
}

function ruleOf(given: Limit) {
  const { limit, windowUs } = numbersOf(given);
  return { limit, window: `${windowUs / 1_000}ms` };
}

test("sliding log: never more entries than units, plus one for debt, for random histories", async () => {
  let filled = 0;
  let inDebt = 0;

  await fc.assert(
    fc.property(
      fc.record({
        limit: fc.integer({ min: 1, max: 8 }),
        window: fc.integer({ min: 1, max: 500 }).map((ms) => `${ms}ms`),
      }),
      trafficArbitrary,
      actsArbitrary,
      (rule, traffic, acts) => {
        const key = createOpenKey(slidingLog(rule));
        const takenAtUs: number[] = [];
        let now = START_US;
        let previousSize = 0;
        traffic.forEach((burst, index) => {
          const kind = acts[index]!;
          now = instantOf(burst, key.limit, now);
          if (kind === "step-back") {
            now -= Math.floor(burst.share * 3 * numbersOf(key.limit).windowUs);
          }

          for (let time = 0; time < burst.times; time += 1) {
            const cost = costOf(burst, key.limit);
            if (kind !== "step-back") applyAct(key, kind, { now, cost, takenAtUs });

            // A log in debt has one entry more. Under a lowered limit it still has the entries of the old one, and
            // loses them over time.
            const { limit } = numbersOf(key.limit);
            const [used] = key.numbers;
            const isInDebt = used! > limit;
            assertLogConsistent(key, Math.max(isInDebt ? limit + 1 : limit, previousSize));

            previousSize = key.log.size;
            if (key.log.size === limit) filled += 1;
            if (isInDebt) inDebt += 1;
            if (kind === "take") now += 1;
          }
        });
      },
    ),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(filled > sized(500), `${filled} times it was full of entries`);
  assert.ok(inDebt > sized(500), `${inDebt} times more than the limit was in use`);
});
