// The order in which waiting nodes get a busy row, in a real PostgreSQL. Each session runs the store's statements for a
// wait, but with a timeout so long that the order does not depend on the speed of the machine.

import assert from "node:assert/strict";
import pg from "pg";
import { postgresSchema } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { afterAll, type TestContext, test } from "vitest";
import { PostgresTable } from "../../../packages/tidegate/src/stores/sql/postgres-statements.ts";
import { planWait } from "../../../packages/tidegate/src/stores/sql/postgres-waits.ts";

const server = await startPostgres(["fsync=off"]);
afterAll(() => server.stop());
await server.query(postgresSchema());
const table = new PostgresTable("tidegate.counts");

/** Waits for a busy row and a free one, and appends its age to the busy row. The caller commits. */
async function takeTurn(context: TestContext, busyRow: string, ageMs: number): Promise<pg.Client> {
  const client = new pg.Client(server.url).on("error", () => {});
  await client.connect();
  context.onTestFinished(() => client.end());

  const awaited = [`free-${crypto.randomUUID()}`, busyRow];
  const wait = planWait({ awaited, ageMs, hasMoreBatches: false }, new Set([busyRow]))!;
  await client.query("BEGIN");
  for (const [sql, ...values] of table.waitFor({ ...wait, waitMs: 60_000 })) {
    await client.query(sql, values);
  }

  const append = "UPDATE tidegate.counts SET state = state || $1 WHERE name = $2";
  await client.query(append, [` ${ageMs}`, busyRow]);
  return client;
}

async function countWaiters(): Promise<number> {
  return (await server.query("SELECT FROM pg_locks WHERE NOT granted")).length;
}

test("the node that has waited longest gets a busy row first, although it arrives later", async (context) => {
  await server.query("INSERT INTO tidegate.counts VALUES ('busy', 'ages:', 0)");
  const holder = await takeTurn(context, "busy", 0);

  const commits: Promise<unknown>[] = [];
  for (const ageMs of [10, 1_000, 20, 3_900, 300, 2_000]) {
    commits.push(takeTurn(context, "busy", ageMs).then((client) => client.query("COMMIT")));
    await eventually(async () => assert.equal(await countWaiters(), commits.length));
  }
  await holder.query("COMMIT");
  await Promise.all(commits);

  const rows = await server.query("SELECT state FROM tidegate.counts WHERE name = 'busy'");
  assert.deepEqual(rows, [{ state: "ages: 0 3900 2000 1000 300 10 20" }]);
});

test("a turn at one row holds up no turn at another", async (context) => {
  await server.query("INSERT INTO tidegate.counts VALUES ('first', '', 0), ('second', '', 0)");

  const holders = [await takeTurn(context, "first", 0), await takeTurn(context, "second", 0)];
  for (const holder of holders) await holder.query("COMMIT");

  assert.deepEqual(await server.query("SELECT FROM pg_locks WHERE locktype = 'advisory'"), []);
});
