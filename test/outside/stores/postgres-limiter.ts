// Helpers for the tests on a real PostgreSQL: limiters with the one policy `api`, and other sessions that get in their
// way. Unless a test gives another policy, a limiter never reaches its limit, waits a second for the store, and denies
// if the store fails.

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
import { patiently } from "tidegate-test-support/patient-policies";
import type { TestContext } from "vitest";

export const LIMIT = 2 ** 40;
/** A limit that no test reaches by accident, in a window of a hundred years. */
export const api = { limits: [fixedWindow({ limit: LIMIT, window: "36500d" })] };

interface LimiterSetUp {
  /** Another address than the server's, such as that of a pooler. */
  readonly url?: string;
  /** The role to log in as. Default: the superuser, postgres. */
  readonly role?: string;
  readonly table?: string;
  /** The options of the policy `api`. */
  readonly api?: PolicyOptions;
}

/** Returns a function that opens a limiter on this server until the end of a test, and collects its warnings. */
export function limitersOn(serverUrl: string) {
  return (context: TestContext, setUp: LimiterSetUp = {}) => {
    const url = (setUp.url ?? serverUrl).replace("postgres@", `${setUp.role ?? "postgres"}@`);
    const warnings: Warning[] = [];
    const limiter = createLimiter<string>({
      store: postgresStore({ url, table: setUp.table }),
      policies: { api: setUp.api ?? patiently(api) },
      telemetry: { onWarning: (warning) => warnings.push(warning) },
    });
    context.onTestFinished(() => limiter.close());
    return { limiter, warnings };
  };
}

/** Runs a statement in a transaction that stays open. Returns a function that commits it. */
export async function holdTransaction(context: TestContext, url: string, sql: string) {
  const holder = new pg.Client(url).on("error", () => {});
  await holder.connect();
  context.onTestFinished(() => holder.end());
  await holder.query(`BEGIN; ${sql}`);
  return () => holder.query("COMMIT");
}

/** Returns the units in use, as soon as the store answers. */
export function usedUnits(limiter: Limiter, key: string): Promise<number> {
  return eventually(async () => {
    const { source, remaining } = await limiter.peek({ policy: "api", key });
    assert.equal(source, "store");
    return LIMIT - remaining;
  });
}

/** Checks a key, and returns the source of the decision, such as "store" or "fail-closed". */
export async function checkSource(limiter: Limiter, key: string, cost = 1) {
  return (await limiter.check({ policy: "api", key, cost })).source;
}
