// A page without a search comes from an index. It must equal that of a search which matches all, and read far less.

import assert from "node:assert/strict";
import { createLimiter, type OverrideOptions, tokenBucket } from "tidegate";
import { contextOf } from "tidegate/internal";
import { type Change, ChangeLog, type LivePolicy } from "tidegate-control";
import { type Steps, toIso } from "tidegate-control/base";
import { test } from "vitest";
import {
  overridesAt,
  pageOfChanges,
  pageOfOverrides,
  searchOverrides,
} from "../../../src/node/reports/pages.ts";

const START_MS = Date.parse("2099-01-01T00:00:00Z");

function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Counts the reads of a field in all these objects. */
function countReads(objects: Iterable<object>, field: string) {
  const reads = { count: 0 };
  for (const object of objects) {
    const value = Reflect.get(object, field);
    const get = () => {
      reads.count += 1;
      return value;
    };
    Object.defineProperty(object, field, { get });
  }
  return reads;
}

/** The changes arrive out of order. Two have each time, and three policies take turns. */
function createLog(count: number): ChangeLog {
  const log = new ChangeLog("secret");
  for (let index = 0; index < count; index += 1) {
    const at = toIso(START_MS + ((index * 37) % (count / 2)));
    const target = { kind: "plan", policy: `p${index % 3}`, key: `k${index}` };
    log.add({ ...target, id: `c${index}`, revision: index, at, summary: "all" } as Change);
  }
  return log;
}

/** Every third override ends, a millisecond after the one before. */
function createPolicy(count: number): LivePolicy {
  const overrides = Array.from({ length: count }, (_, index): OverrideOptions => {
    const until = index % 3 === 0 ? toIso(START_MS + index) : undefined;
    return { key: `k${index}`, blocked: true, ...(until && { until }) };
  });
  const limits = [tokenBucket({ capacity: 1, refill: "1/s" })];
  const limiter = createLimiter({ policies: { api: { limits, overrides } } });
  return { overrides: contextOf(limiter).entries.find("api").overrides } as unknown as LivePolicy;
}

const EVERYTHING = { mayRead: () => true, fromMs: 0, endMs: Infinity };

test("pages of changes follow permissions, times and a compaction", () => {
  const log = createLog(200);
  finish(log.drop(({ revision }) => revision % 7 === 0));
  const filters = [
    EVERYTHING,
    { ...EVERYTHING, mayRead: (policy: string) => policy !== "p1" },
    { ...EVERYTHING, fromMs: START_MS + 20, endMs: START_MS + 70 },
    { ...EVERYTHING, fromMs: START_MS + 70, endMs: START_MS + 20 },
  ];

  for (const filter of filters) {
    for (const after of [undefined, ...log.changes]) {
      const find = (search: string) =>
        finish(pageOfChanges(log, filter, { search, after, limit: 7 }));
      assert.deepEqual(find(""), find("all"));
    }
  }
});

test("pages of overrides follow ends and edits, also during the first page", () => {
  const policy = createPolicy(60);
  const table = policy.overrides as LivePolicy["compiled"]["overrides"];
  const first = pageOfOverrides(policy, START_MS, { after: undefined, limit: 7 });
  for (let step = 0; step < 30; step += 1) first.next();

  for (const key of ["k3", "k4", "k45", "k46"]) table.set(key, []);
  for (const key of ["a", "k6", "k48"]) table.set(key, [{ key, blocked: true }]);
  finish(first);
  table.set("k7", [{ key: "k7", blocked: true, until: toIso(START_MS + 10) }]);
  table.set("k9", []);

  for (const nowMs of [START_MS + 30, START_MS + 99, START_MS - 1]) {
    for (const after of [undefined, "", "k3", "k44", "k56", "z"]) {
      const all = overridesAt(policy, nowMs);
      assert.deepEqual(
        finish(pageOfOverrides(policy, nowMs, { after, limit: 7 })),
        finish(searchOverrides(all, { search: "", after, limit: 7 })),
      );
    }
  }
});

test("a page of 20 among 5,000 changes reads few of them", () => {
  const log = createLog(5_000);
  const reads = countReads(log.changes, "at");
  const after = log.find("c30");

  const page = finish(pageOfChanges(log, EVERYTHING, { search: "", after, limit: 20 }));
  assert.deepEqual([page.items.length, page.total], [20, 5_000]);
  assert.ok(reads.count < 1_500, `${reads.count} reads`);
});

test("a later page of 20 among 5,000 overrides reads few of them", () => {
  const policy = createPolicy(5_000);
  const find = () => finish(pageOfOverrides(policy, 0, { after: "k2", limit: 20 }));
  find();

  const reads = countReads(policy.overrides.entries(), "untilUs");
  const page = find();
  assert.deepEqual([page.items.length, page.total], [20, 5_000]);
  assert.ok(reads.count < 100, `${reads.count} reads`);
});
