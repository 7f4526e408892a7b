// Limiters and sessions on a PostgreSQL, for the tests of its faults.

import assert from "node:assert/strict";
import pg from "pg";
import {
  createLimiter,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  type Warning,
} from "tidegate";
import { postgresStore } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { patiently } from "tidegate-test-support/patient";
import type { TestContext } from "vitest";

export const LIMIT = 2 ** 40;
export const api = { limits: [fixedWindow({ limit: LIMIT, window: "36500d" })] };

/** Returns a function that opens a limiter for the time of a test. Its one policy is `api`. */
export function opener(serverUrl: string) {
  return (
    context: TestContext,
    more: { url?: string; role?: string; table?: string; api?: PolicyOptions },
  ) => {
    const url = (more.url ?? serverUrl).replace("postgres@", `${more.role ?? "postgres"}@`);
    const warnings: Warning[] = [];
    const limiter = createLimiter<string>({
      store: postgresStore({ url, table: more.table }),
      policies: { api: more.api ?? patiently(api) },
      telemetry: { onWarning: (warning) => warnings.push(warning) },
    });
    context.onTestFinished(() => limiter.close());
    return { limiter, warnings };
  };
}

/** Runs a statement in a transaction that stays open. Returns a function that ends it. */
export async function hold(context: TestContext, url: string, sql: string) {
  const holder = new pg.Client(url).on("error", () => {});
  await holder.connect();
  context.onTestFinished(() => holder.end());
  await holder.query(`BEGIN; ${sql}`);
  return () => holder.query("COMMIT");
}

/** Returns the units in use, as soon as the store answers. */
export function used(limiter: Limiter, key: string): Promise<number> {
  return eventually(async () => {
    const { source, remaining } = await limiter.peek({ policy: "api", key });
    assert.equal(source, "store");
    return LIMIT - remaining;
  });
}

/** Checks a key, and returns the source of the decision, such as "store" or "fail-closed". */
export async function take(limiter: Limiter, key: string, cost = 1) {
  return (await limiter.check({ policy: "api", key, cost })).source;
}
