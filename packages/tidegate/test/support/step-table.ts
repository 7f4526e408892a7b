// Turns a table of calls and their expected answers into a test of one key in a memory store. Times count from the
// start of the table. A row that is a list of limits replaces those of the policy, and keeps the state of the key.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { InMemory, type Policy } from "tidegate/internal";
import { test } from "vitest";
import { createServerClock } from "./manual-clock.ts";
import { policyOf } from "./numbers-of.ts";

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
    const actualValue: unknown = Reflect.get(actual, name);
    assert.equal(actualValue, value, `${step}: ${name} is ${actualValue}, not ${value}`);
  }
}

/** Calls `runStep` for each step, at its time and with the limits that are then in force. */
function forEachStep<Row extends Step | PermitStep>(
  { policyName, limits }: { policyName: string; limits: Limit[] },
  rows: readonly (Row | Limit[])[],
  runStep: (step: Row, store: InMemory, policy: Policy) => void,
): void {
  const clock = createServerClock(TABLE_START_US);
  const store = new InMemory({ clock });
  let policy = policyOf(policyName, { limits });

  for (const row of rows) {
    if (isChange(row)) {
      policy = policyOf(policyName, { limits: row });
      continue;
    }

    const step = row as Row;
    const atMs: number = step[0];
    clock.setUs(TABLE_START_US + Math.round(atMs * 1_000));
    runStep(step, store, policy);
  }
}

function assertCheck(step: Step, store: InMemory, policy: Policy): void {
  const [atMs, cost, allowed, remaining, retryAfterMs, resetAfterMs, delayMs = 0] = step;

  const decision = store.check({ policy, key: "user:42", cost });

  const expected = { allowed, remaining, retryAfterMs, resetAfterMs, delayMs };
  assertFields(decision, expected, `at ${atMs} ms, cost ${cost}`);
}

function assertPermitCall(step: PermitStep, store: InMemory, policy: Policy): void {
  const [atMs, call, id, cost, done, remaining, retryAfterMs, resetAfterMs] = step;
  const parts = [{ policy, key: "user:42", cost }];

  const outcome =
    call === "acquire"
      ? store.run({ kind: "take", parts, permit: id })
      : store.run({ kind: call === "release" ? "settle" : call, parts, id });

  const label = `at ${atMs} ms, ${call} ${id}`;
  assertFields(outcome, { done }, label);
  assertFields(outcome.decision, { remaining, retryAfterMs, resetAfterMs }, label);
}

/** Registers a test that runs a table of checks. */
export function runSteps(name: string, limits: Limit[], rows: readonly (Step | Limit[])[]): void {
  test(name, () => forEachStep<Step>({ policyName: "api", limits }, rows, assertCheck));
}

/** Registers a test that runs a table of calls for permits. */
export function runPermitSteps(
  name: string,
  limits: Limit[],
  rows: readonly (PermitStep | Limit[])[],
): void {
  test(name, () => forEachStep<PermitStep>({ policyName: "jobs", limits }, rows, assertPermitCall));
}
