// The periods in the samples, once they have ended, and the totals that versions without a record have kept.

import assert from "node:assert/strict";
import type { Limiter } from "tidegate";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";
import {
  limiterOn,
  limiterOnRedis,
  type ObjectRow,
  openAdapter,
  openObjects,
  type RedisDump,
  redisWith,
} from "./library-formats.ts";
import { readSample } from "./samples.ts";
import { ON_MOVED_PERIOD, START } from "./story.ts";

const instantOf = (date: string) => new Date(`${date}Z`).toISOString();
const usOf = (date: string) => 1_000 * Date.parse(instantOf(date));
const NOW_US = usOf("2027-03-02T00:00");

/** Checks a key twice, and asserts its periods before, between and after. */
async function assertPeriods(
  limiter: Limiter,
  request: typeof ON_MOVED_PERIOD,
  expected: object[],
) {
  for (let checks = 0; checks < 3; checks += 1) {
    assert.deepEqual((await limiter.usage(request)).closedPeriods, expected);
    await limiter.check(request);
  }
}

const OPEN_SAMPLE = {
  "redis-values": async (context: TestContext, sample: unknown) =>
    limiterOnRedis(await redisWith(context, sample as RedisDump), NOW_US),
  rows: async (_: TestContext, sample: unknown) =>
    limiterOn(openObjects(sample as ObjectRow[], NOW_US).store),
  "key-values": async (_: TestContext, sample: unknown) =>
    limiterOn(openAdapter(sample as Record<string, string>, NOW_US).store),
};

// The story takes 4 units in February, moves the billing day to the 15th, and takes one more.
const movedEnd = instantOf("2027-02-15T14:30");
const february = instantOf("2027-02-01T00:00");
const march = instantOf("2027-03-01T00:00");
const withoutRecord = [
  { name: "period", used: 1, periodStart: instantOf("2027-01-15T14:30"), periodEnd: movedEnd },
  { name: "period", used: 4, periodEnd: march },
];
const withRecord = [
  { name: "period", limit: 10, used: 4, periodStart: february, periodEnd: START, closedBy: "move" },
  { name: "period", plan: "moved", limit: 10, used: 1, periodStart: START, periodEnd: movedEnd },
];
const EXPECTED = {
  "0.1": withoutRecord,
  "0.2": withoutRecord,
  "periods-1": withRecord,
  "0.3": withRecord,
};

for (const name of ["redis-values", "rows", "key-values"] as const) {
  describe(name, { skip: name === "redis-values" && withoutRedis }, () => {
    test.for(Object.entries(EXPECTED))(
      "the sample of %s has its periods",
      async ([version, expected], context) => {
        const limiter = await OPEN_SAMPLE[name](context, readSample(name, version));
        await assertPeriods(limiter, ON_MOVED_PERIOD, expected);
      },
    );
  });
}

describe("a previous total of 0.2", () => {
  const rule = "6cp,month,UTC";
  // March has 2 units so far, and February had 7.
  const numbers = [usOf("2027-03-01T00:00"), 2, usOf("2027-04-01T00:00"), 7, 0, 0];
  const total = { name: "period", used: 7, periodStart: february, periodEnd: march };

  async function assertAdopted(limiter: Limiter) {
    const { policy, key } = ON_MOVED_PERIOD;
    for (let checks = 0; checks < 3; checks += 1) {
      const { closedPeriods, limits } = await limiter.usage({ policy, key });
      assert.deepEqual(closedPeriods, [total]);
      assert.partialDeepStrictEqual(limits[0], { used: 2 + checks, previous: 7 });
      await limiter.check({ policy, key });
    }
  }

  test("becomes a closed period in Redis", { skip: withoutRedis }, async (context) => {
    const state = new Uint8Array(Float64Array.from(numbers).buffer);
    const value = Buffer.concat([Buffer.from(`period=${rule}|`), state]).toString("base64");
    const redis = await redisWith(context, { "tidegate:v3:{billing:ann}": ["SET", value] });
    await assertAdopted(await limiterOnRedis(redis, NOW_US));
  });

  test("becomes a closed period in a row", async () => {
    const limits = `calendar-window ${rule} 10 period  UTC`;
    const page = JSON.stringify([3, [limits], [["k", "billing", "ann", 0, numbers]], 0]);
    const rows = readSample("rows", "0.2") as ObjectRow[];
    const [object, name, , expires] = rows.find(([, name]) => name === "k:billing:ann")!;
    await assertAdopted(limiterOn(openObjects([[object, name, page, expires]], NOW_US).store));
  });
});
