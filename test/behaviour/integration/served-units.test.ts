// The take with which a node hands over units that it has already served, in memory and on Redis.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { calendarWindow, fixedWindow, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const HOUR_US = 3_600_000_000;
const ten = { limit: 10, window: "1h" };
const policy = policyOf([
  tokenBucket({ name: "bucket", capacity: 10, refill: "10/h" }),
  fixedWindow({ name: "fixed", ...ten }),
  slidingWindow({ name: "sliding", ...ten }),
  slidingLog({ name: "log", ...ten }),
  fixedWindow({ name: "soft", limit: 10, window: "2h", soft: true }),
  calendarWindow({ name: "day", limit: 10, per: "day" }),
]);

inEveryStore("served units", ({ run }) => {
  /** Returns the units that each limit has taken. */
  async function handOver(units: number, stopsAtLimit: boolean) {
    const spans = policy.limits.map(() => [{ units, until: 24 * HOUR_US, at: 0 }]);
    const served = { spans: [spans], now: 0, stopsAtLimit };
    const record = { id: randomUUID(), ttlUs: HOUR_US };
    const { receipts } = await run({
      kind: "take",
      parts: [partOf(policy, units)],
      record,
      served,
    });
    return receipts[0]!.units;
  }

  test("a window counts them beyond its limit, and a bucket until it is empty", async () => {
    assert.deepEqual(await handOver(7, false), [7, 7, 7, 7, 7, 7]);
    assert.deepEqual(await handOver(7, false), [3, 7, 7, 7, 7, 7]);
  });

  test("with stopsAtLimit, only soft and billed limits take more than they have room for", async () => {
    assert.deepEqual(await handOver(7, true), [7, 7, 7, 7, 7, 7]);
    assert.deepEqual(await handOver(7, true), [3, 3, 3, 3, 7, 7]);
    assert.deepEqual(await handOver(7, true), [0, 0, 0, 0, 7, 7]);
  });
});
