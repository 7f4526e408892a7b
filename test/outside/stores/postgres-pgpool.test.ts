// Pgpool-II can answer a SELECT from its cache, or send it to a standby. Either would give the store an old count, so
// neither may happen to its statements, whatever Pgpool's settings are. The standby here lags by an hour, and records
// each statement that reaches it.

import assert from "node:assert/strict";
import { postgresSchema } from "tidegate/postgres";
import { startPgpool, startPostgres, startStandby } from "tidegate-test-support/postgres-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, test } from "vitest";
import { checkSource, limitersOn, usedUnits } from "./postgres-limiter.ts";

const IGNORES_COMMENTS = "allow_sql_comments = on";
const BALANCES_AFTER_WRITES = "disable_load_balance_on_write = 'off'";
/** With a list, Pgpool no longer takes every volatile function for a write. */
const LISTS_FUNCTIONS = "write_function_list = 'nextval,setval'";

const CONFIGURATIONS = {
  "its defaults": [],
  "a query cache": ["memory_cache_enabled = on"],
  "ignored comments": [IGNORES_COMMENTS],
  "load balancing after writes": [IGNORES_COMMENTS, BALANCES_AFTER_WRITES],
  "a list of writing functions": [IGNORES_COMMENTS, BALANCES_AFTER_WRITES, LISTS_FUNCTIONS],
};

afterAll(extendTimeouts());
const primary = await startPostgres(["fsync=off"]);
await primary.query(`${postgresSchema()}; CREATE EXTENSION pg_stat_statements`);

// The standby has the table, but never gets a count.
const standby = await startStandby(primary, [
  "fsync=off",
  "recovery_min_apply_delay=1h",
  "shared_preload_libraries=pg_stat_statements",
]);
afterAll(() => standby.stop().then(primary.stop));
const openLimiter = limitersOn(primary.url);

for (const [name, settings] of Object.entries(CONFIGURATIONS)) {
  test(`behind Pgpool with ${name}, each read has the latest count`, async (context) => {
    const pgpool = await startPgpool(primary, standby, settings);
    context.onTestFinished(() => pgpool.stop());
    const pooled = openLimiter(context, { url: pgpool.url }).limiter;
    await standby.query("SELECT pg_stat_statements_reset()");

    // This limiter bypasses Pgpool, so its writes do not invalidate the cache.
    const direct = openLimiter(context).limiter;
    let taken = 0;
    for (const writer of [pooled, direct, pooled]) {
      for (let count = 0; count < 6; count += 1) {
        assert.equal(await checkSource(writer, name), "store");
        taken += 1;
        assert.equal(await usedUnits(pooled, name), taken);
      }
    }

    // The pattern matches the statements of the store, and none of them may have reached the standby.
    const onStandby = await standby.query(`SELECT query FROM pg_stat_statements
      WHERE query ~ 'tidegate|set_config|to_regnamespace|clock_timestamp'`);
    assert.deepEqual(onStandby, []);
  });
}
