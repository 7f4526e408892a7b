// Runs tables of checks and their expected answers for one key. The limits may change between two steps.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { InMemory } from "tidegate/internal";
import { test } from "vitest";
import { createPolicy } from "../../src/policy/policy.ts";
import { createServerClock } from "./manual-clock.ts";

/** [at in ms, cost, allowed, remaining, retry after ms, reset after ms, delay in ms]; the delay is 0 if left out. */
export type Step = [number, number, boolean, number, number | null, number, number?];

/** [at in ms, call, permit id, units, done, remaining, retry after ms, reset after ms]. */
export type PermitStep = [
  number,
  "acquire" | "release" | "extend",
  string,
  number,
  boolean,
  number,
  number | null,
  number,
];

/** Start of the tables: 00:00 on a Sunday. */
export const TABLE_START_US = Date.UTC(2026, 2, 1) * 1_000;

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const isChange = (row: Step | PermitStep | Limit[]): row is Limit[] => typeof row[0] === "object";

/** Runs a table of checks. A list of limits between two steps replaces those of the policy. */
export function runSteps(name: string, limits: Limit[], rows: readonly (Step | Limit[])[]): void {
  test(name, () => {
    const clock = createServerClock(TABLE_START_US);
    const store = new InMemory({ clock });
    let policy = createPolicy("api", { limits });
    for (const row of rows) {
      if (isChange(row)) {
        policy = createPolicy("api", { limits: row });
        continue;
      }
      const [at, cost, ...expected] = row;
      clock.setUs(TABLE_START_US + Math.round(at * 1_000));
      const decision = store.check({ policy, key: "user:42", cost });
      const { allowed, remaining, retryAfterMs, resetAfterMs, delayMs } = decision;
      const seen = [allowed, remaining, retryAfterMs, resetAfterMs, delayMs];
      if (expected.length === 4) expected.push(0);
      assert.deepEqual(seen, expected, `at ${at} ms, cost ${cost}`);
    }
  });
}

/** The same for permits. */
export function runPermitSteps(
  name: string,
  limits: Limit[],
  rows: readonly (PermitStep | Limit[])[],
): void {
  test(name, () => {
    const clock = createServerClock(TABLE_START_US);
    const store = new InMemory({ clock });
    let policy = createPolicy("jobs", { limits });
    for (const row of rows) {
      if (isChange(row)) {
        policy = createPolicy("jobs", { limits: row });
        continue;
      }
      const [at, act, id, cost, ...expected] = row;
      clock.setUs(TABLE_START_US + Math.round(at * 1_000));
      const part = { policy, key: "user:42", cost };
      const { done, decision } =
        act === "acquire"
          ? store.run({ kind: "take", parts: [part], permit: id })
          : store.run({ kind: act === "release" ? "settle" : act, parts: [part], id });
      const seen = [done, decision.remaining, decision.retryAfterMs, decision.resetAfterMs];
      assert.deepEqual(seen, expected, `at ${at} ms, ${act} ${id}`);
    }
  });
}
