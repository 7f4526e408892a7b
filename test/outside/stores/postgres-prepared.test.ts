// The store prepares its statements, so that the server parses each only once. They can vanish or go stale: behind
// PgBouncer, after DEALLOCATE, or after a migration. No check may then fail or count twice. Nor may the store leave
// anything in a pooled session that would disturb the application. `checkSource` makes a check and returns who decided
// it: "store", or a failure mode such as "fail-closed".

import assert from "node:assert/strict";
import pg from "pg";
import { fixedWindow } from "tidegate";
import { postgresSchema } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { patiently } from "tidegate-test-support/patient-policies";
import { startPgBouncer, startPostgres } from "tidegate-test-support/postgres-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, test, vi } from "vitest";
import {
  PostgresSession,
  type Statement,
} from "../../../packages/tidegate/src/stores/sql/postgres-session.ts";
import { checkSource, holdTransaction, LIMIT, limitersOn, usedUnits } from "./postgres-limiter.ts";

afterAll(extendTimeouts());
const server = await startPostgres(["fsync=off", "autovacuum=off"]);
const bouncer = await startPgBouncer(server);
afterAll(() => bouncer.stop().then(server.stop));
const openLimiter = limitersOn(server.url);
const api = patiently({
  limits: [fixedWindow({ limit: LIMIT, window: "1h", start: "first-request" })],
});

test("behind PgBouncer, each check counts once, and the pooled sessions keep their settings", async (context) => {
  // Three transactions at once make PgBouncer open all sessions of its pool.
  const sessions = await Promise.all(
    [1, 2, 3].map(() => holdTransaction(context, bouncer.url, "SELECT")),
  );
  for (const commit of sessions) await commit();
  const settings = "SELECT name, setting FROM pg_settings WHERE name <> 'application_name'";
  const before = await bouncer.query(settings);

  for (let node = 1; node <= 6; node += 1) {
    const { limiter } = openLimiter(context, { url: bouncer.url, api });
    for (let count = 0; count < 10; count += 1)
      assert.equal(await checkSource(limiter, "k"), "store");
    assert.equal(await usedUnits(limiter, "k"), 10 * node);
  }

  const leftovers = `SELECT statement FROM pg_prepared_statements
    GROUP BY 1 HAVING count(*) > 1 OR statement LIKE '%/* tidegate%'`;
  // Each query runs as often as the pool has sessions.
  for (const _ of sessions) assert.deepEqual(await bouncer.query(settings), before);
  for (const _ of sessions) assert.deepEqual(await bouncer.query(leftovers), []);
});

/** Makes the server forget all prepared statements before each batch whose last statement has this keyword. */
function deallocateBefore(keyword: string): void {
  const { run } = PostgresSession.prototype;
  async function deallocateAndRun(this: PostgresSession, ...statements: Statement[]) {
    if (statements.at(-1)![0].startsWith(keyword)) await run.call(this, ["DEALLOCATE ALL"]);
    return run.apply(this, statements);
  }
  vi.spyOn(PostgresSession.prototype, "run").mockImplementation(deallocateAndRun);
}

for (const keyword of ["SELECT", "COMMIT"]) {
  test(`a check counts once if the statements before its ${keyword} are lost`, async (context) => {
    const { limiter } = openLimiter(context, { api });
    for (let count = 0; count < 10; count += 1) await checkSource(limiter, keyword);
    deallocateBefore(keyword);

    assert.equal(await checkSource(limiter, keyword), "store");
    assert.equal(await usedUnits(limiter, keyword), 11);
  });
}

test("a migration that changes the type of a column costs no check", async (context) => {
  const { limiter } = openLimiter(context, { api, table: "altered" });
  for (let count = 0; count < 10; count += 1) await checkSource(limiter, "k");

  await server.query("ALTER TABLE tidegate.altered ALTER state TYPE varchar");

  assert.equal(await checkSource(limiter, "k"), "store");
  assert.equal(await usedUnits(limiter, "k"), 11);
});

test("statements are parsed once, and use the index although the table was empty", async (context) => {
  await server.query(postgresSchema("small"));
  await server.query("VACUUM ANALYZE tidegate.small");
  const { mock } = vi.spyOn(pg.Connection.prototype, "parse");
  const { limiter } = openLimiter(context, { api, table: "small" });

  for (let count = 0; count < 50; count += 1) await checkSource(limiter, `${count}`);
  await limiter.close();

  const parsed = mock.calls.map((call) => call[0]!.text).filter((sql) => sql.includes("small"));
  assert.deepEqual(parsed, [...new Set(parsed)]);
  // The statistics arrive late. Once they have the 50 inserts, they must show no row that a full scan has read.
  const sql =
    "SELECT seq_tup_read FROM pg_stat_user_tables WHERE relname = 'small' AND n_tup_ins >= 50";
  await eventually(async () => assert.deepEqual(await server.query(sql), [{ seq_tup_read: "0" }]));
});

test("writes run without the JIT, which a dropped index would start for each sweep", async (context) => {
  await server.query(postgresSchema("jit"));
  // With this constraint, a write fails if the JIT is on.
  await server.query("ALTER TABLE tidegate.jit ADD CHECK (current_setting('jit') = 'off')");

  assert.equal(
    await checkSource(openLimiter(context, { api, table: "jit" }).limiter, "k"),
    "store",
  );
});
