// The store lets PostgreSQL compress large rows with LZ4, which is much faster than the default. A server that lacks
// LZ4 must still write them.

import assert from "node:assert/strict";
import { concurrency } from "tidegate";
import { patiently } from "tidegate-test-support/patient-policies";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, type TestContext, test, vi } from "vitest";
import {
  PostgresSession,
  type Statement,
} from "../../../packages/tidegate/src/stores/sql/postgres-session.ts";
import { limitersOn } from "./postgres-limiter.ts";

const PERMITS = 400;

afterAll(extendTimeouts());
const server = await startPostgres(["fsync=off", "default_toast_compression=pglz"]);
afterAll(server.stop);
const openLimiter = limitersOn(server.url);
const api = patiently({ limits: [concurrency({ limit: PERMITS, ttl: "10m" })] });

/** Takes all permits of a key, and returns the method by which the server has compressed its row. */
async function fillRow(context: TestContext, table: string) {
  const { limiter } = openLimiter(context, { api, table });
  const reserve = () => limiter.reserve({ policy: "api", key: "k" });

  for (const { allowed, source } of await Promise.all(Array.from({ length: PERMITS }, reserve))) {
    assert.deepEqual({ allowed, source }, { allowed: true, source: "store" });
  }
  assert.equal((await reserve()).allowed, false);

  const [row] = await server.query(
    `SELECT pg_column_compression(state) AS method FROM ${table} ORDER BY length(state) DESC`,
  );
  return row?.method;
}

test("a large row is compressed with LZ4", async (context) => {
  assert.equal(await fillRow(context, "tidegate.modern"), "lz4");
});

for (const [lack, from, to] of [
  ["method", "= lz4", "= missing"],
  ["setting", "default_toast_compression", "missing"],
] as const)
  test(`a server that lacks the ${lack} keeps its default`, async (context) => {
    const { run } = PostgresSession.prototype;
    const spy = vi.spyOn(PostgresSession.prototype, "run");
    context.onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(function (this: PostgresSession, ...statements) {
      const change = ([sql, ...values]: Statement): Statement => [sql.replace(from, to), ...values];
      return run.apply(this, statements.map(change));
    });

    assert.equal(await fillRow(context, `tidegate.without_${lack}`), "pglz");
  });
