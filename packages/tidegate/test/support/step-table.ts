// Runs tables of checks and their expected answers for one key. The limits may change between two steps.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { InMemory } from "tidegate/internal";
import { test } from "vitest";
import { createPolicy } from "../../src/policy/policy.ts";
import { createServerClock } from "./manual-clock.ts";

/** A check, and its expected decision. The delay is 0 if it is left out. */
export type Step = [
  atMs: number,
  cost: number,
  allowed: boolean,
  remaining: number,
  retryAfterMs: number | null,
  resetAfterMs: number,
  delayMs?: number,
];

/** A call for a permit, and its expected outcome. */
export type PermitStep = [
  atMs: number,
  call: "acquire" | "release" | "extend",
  permitId: string,
  cost: number,
  done: boolean,
  remaining: number,
  retryAfterMs: number | null,
  resetAfterMs: number,
];

/** Start of the tables: 00:00 on a Sunday. */
export const TABLE_START_US = Date.UTC(2026, 2, 1) * 1_000;

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const isChange = (row: Step | PermitStep | Limit[]): row is Limit[] => typeof row[0] === "object";

/** Compares the fields that `expected` has. A failure names the step, the field and both values. */
function assertFields(actual: object, expected: object, step: string): void {
  for (const [name, value] of Object.entries(expected)) {
    const seen: unknown = Reflect.get(actual, name);
    assert.equal(seen, value, `${step}: ${name} is ${seen}, not ${value}`);
  }
}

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

      const [atMs, cost, allowed, remaining, retryAfterMs, resetAfterMs, delayMs = 0] = row;
      clock.setUs(TABLE_START_US + Math.round(atMs * 1_000));

      const decision = store.check({ policy, key: "user:42", cost });

      const expected = { allowed, remaining, retryAfterMs, resetAfterMs, delayMs };
      assertFields(decision, expected, `at ${atMs} ms, cost ${cost}`);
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

      const [atMs, call, id, cost, done, remaining, retryAfterMs, resetAfterMs] = row;
      clock.setUs(TABLE_START_US + Math.round(atMs * 1_000));
      const parts = [{ policy, key: "user:42", cost }];

      const outcome =
        call === "acquire"
          ? store.run({ kind: "take", parts, permit: id })
          : store.run({ kind: call === "release" ? "settle" : call, parts, id });

      const step = `at ${atMs} ms, ${call} ${id}`;
      assertFields(outcome, { done }, step);
      assertFields(outcome.decision, { remaining, retryAfterMs, resetAfterMs }, step);
    }
  });
}
