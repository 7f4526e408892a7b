// The text in which a SavedStore writes its limits and its keys. Each key gets 2 units in an hour.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  manualClock,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { readLimits, writeLimits } from "../../../src/policy/limit-format.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { shareOfPolicy } from "../../../src/policy/shares/node-share.ts";
import { open } from "./restartable-store.ts";

test("the text of limits gives the same limits again, also those of a region", () => {
  const limits: Limit[] = [
    tokenBucket({ capacity: 10, refill: "3/s", name: "burst", soft: true }),
    leakyBucket({ rate: "7/h", queue: 4 }),
    fixedWindow({ limit: 5, window: "1m", start: "first-request" }),
    calendarWindow({ limit: 9, per: "month", startsOn: 15, timeZone: "UTC+05:30" }),
    calendarWindow({ limit: 9, per: "day", startsAt: "14:30:05", keepPrevious: true }),
    calendarWindow({ limit: 9, per: "year", startsOn: "04-01", timeZone: "America/Sao_Paulo" }),
    calendarWindow({ limit: 9, per: "day", name: "day" }),
    concurrency({ limit: 1, ttl: "10s" }),
  ];
  const policy = createPolicy("api", { limits });
  const regionalShare = shareOfPolicy(policy, 3);
  for (const { limits: original } of [policy, regionalShare]) {
    assert.equal(JSON.stringify(readLimits(writeLimits(original))), JSON.stringify(original));
  }
});

test("a page of this version stays readable, and one of another version is rejected", () => {
  const { restartable, take } = open({ clock: manualClock() });
  // The keys "a" and "b" have each used one unit. A row "k" has one key; a row "p" packs the numbers of keys in Base64.
  const rows =
    '["k","api","a",0,[1767225600000000,1]],["p","api",["b"],0,"AACBGCEdGUMAAAAAAADwPw==",[1]]';
  const pageOfVersion = (version: number) =>
    `[${version},["fixed-window fw,3600000000 2"],[${rows}],0]`;
  restartable.saved.reader().read(pageOfVersion(3));
  assert.equal(take("a").remaining, 0);
  assert.equal(take("b").remaining, 0);

  assert.throws(() => restartable.saved.reader().read(pageOfVersion(2)), /its format is 2, not 3/);
});
