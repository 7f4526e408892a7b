// Rows that several sessions want at once in a real PostgreSQL. Only a transaction that stays open is an outage.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { fixedWindow, type Limiter } from "tidegate";
import { postgresSchema } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { afterAll, test } from "vitest";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";
import { PostgresDatabase } from "../../../packages/tidegate/src/stores/sql/postgres-database.ts";
import { SqlStore } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import { api, hold, LIMIT, opener, take, used } from "./postgres-limiter.ts";

const server = await startPostgres(["fsync=off"]);
afterAll(() => server.stop());
await server.query(postgresSchema());
const open = opener(server.url);

const lockRow = (key: string) =>
  `UPDATE tidegate.counts SET expires = expires WHERE name = 'k:api:${key}'`;
const allowing = { ...api, timeout: "1s", onStoreFailure: "allow" } as const;
/** Under a long limit, `hybrid` may allow five units without asking. A larger cost always goes to the store. */
const BEYOND_CREDIT = 6;

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: a stuck key fails open and is not charged, and the store decides others`, async (context) => {
    const key = `locked-${coordination}`;
    const first = open(context, {}).limiter;
    await eventually(() => first.ping());
    await take(first, key);
    const { limiter, warnings } = open(context, { api: { ...allowing, coordination } });
    await eventually(() => limiter.ping());

    const release = await hold(context, server.url, lockRow(key));
    const flood: Promise<string>[] = [];
    // More ticks than open a circuit, and more calls than fit into a batch.
    for (let tick = 0; tick < 8; tick += 1) {
      flood.push(...Array.from({ length: 150 }, () => take(limiter, key, BEYOND_CREDIT)));
      assert.match(await take(limiter, `other-${tick}`), /^(store|credit)$/);
    }

    // Beyond its limit, the backlog of the key is denied.
    const sources = (await Promise.all(flood)).filter((source) => source !== "overload");
    assert.deepEqual(new Set(sources), new Set(["fail-open"]));
    assert.ok(sources.length >= Math.min(LIMIT, flood.length));
    assert.equal(await take(limiter, key, BEYOND_CREDIT), "fail-open");

    await release();
    assert.equal(await used(first, key), 1);
    await limiter.close();
    const codes = warnings.map(({ code }) => code).filter((code) => code !== "TIDEGATE_OVERLOADED");
    assert.deepEqual(
      [...new Set(codes)],
      ["TIDEGATE_STORE_NOT_PERSISTENT", "TIDEGATE_STORE_FAILED"],
    );
  });

  test(`${coordination}: 30 distant nodes on one key allow its limit, and no more`, async (context) => {
    context.onTestFinished(extendTimeouts());
    const proxy = await startFaultProxy({ target: server.port });
    context.onTestFinished(() => proxy.stop());
    const url = server.url.replace(`${server.port}`, `${proxy.port}`);
    const policy = {
      ...allowing,
      limits: [fixedWindow({ limit: 40, window: "36500d" })],
      coordination,
    };
    const nodes = Array.from({ length: 30 }, () => open(context, { url, api: policy }));
    await proxy.turn({ kind: "delay", ms: 10 });

    let allowed = 0;
    const check = async ({ limiter }: { limiter: Limiter }) => {
      if ((await limiter.check({ policy: "api", key: `shared-${coordination}` })).allowed) {
        allowed += 1;
      }
    };
    await eventually(async () => {
      await Promise.all(nodes.map(check));
      assert.ok(allowed >= 40);
    });
    await Promise.all(nodes.map(check));

    const messages = nodes.flatMap(({ warnings }) => warnings.map(({ message }) => message));
    assert.equal(allowed, 40, `${allowed} were allowed. ${[...new Set(messages)].join("\n")}`);
  });
}

test("a locked key is read and denied without the lock; its changes wait, and keep their order", async (context) => {
  context.onTestFinished(extendTimeouts());
  const { limiter } = open(context, {});
  const request = { policy: "api", key: "full" };
  await take(limiter, "full", LIMIT - 1);
  const release = await hold(context, server.url, lockRow("full"));

  const denial = await limiter.check([
    { ...request, cost: 2 },
    { policy: "api", key: "beside" },
  ]);
  assert.equal(denial.allowed, false);
  assert.equal(denial.source, "store");

  const changes = [limiter.reset(request), limiter.check(request)];
  assert.equal(await used(limiter, "full"), LIMIT - 1);

  await release();
  await Promise.all(changes);
  assert.equal(await used(limiter, "full"), 1);
  assert.deepEqual(await server.query("SELECT name FROM tidegate.counts WHERE state = ''"), []);
});

for (const size of [1, 3, 20]) {
  test(`${size} busy keys: a check adds one version of its row, and survives its deletion`, async (context) => {
    context.onTestFinished(extendTimeouts());
    const table = `tidegate.busy_${size}`;
    const { limiter } = open(context, { table });
    const keys = Array.from({ length: size }, (_, index) => `k${index}`);
    const takeAll = () => Promise.all(keys.map((key) => take(limiter, key)));
    for (let count = 0; count < 5; count += 1) await takeAll();

    // A trigger adds a row to a second table for each new version of a count.
    await server.query(`CREATE TABLE ${table}_versions ();
      CREATE FUNCTION ${table}_count() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO ${table}_versions DEFAULT VALUES; RETURN NEW; END';
      CREATE TRIGGER counts AFTER UPDATE ON ${table} FOR EACH ROW
        WHEN (NEW.name LIKE 'k:%') EXECUTE FUNCTION ${table}_count()`);
    for (let count = 0; count < 10; count += 1) await takeAll();
    assert.equal((await server.query(`SELECT FROM ${table}_versions`)).length, 10 * size);

    await server.query(`DELETE FROM ${table} WHERE name = 'k:api:k0'`);
    assert.deepEqual(new Set(await takeAll()), new Set(["store"]));
    const counts = await Promise.all(keys.map((key) => used(limiter, key)));
    // The deleted key starts again. The others have all 5 + 10 + 1 checks.
    assert.deepEqual(counts, [1, ...keys.slice(1).map(() => 16)]);
  });
}

test("nodes that lock the same rows, old and new ones, count exactly and never deadlock", async (context) => {
  context.onTestFinished(extendTimeouts());
  const nodes = Array.from({ length: 4 }, () => open(context, { table: "mixed" }).limiter);
  const counts = new Map<string, number>();
  const run = async (limiter: Limiter, node: number) => {
    for (let round = 0; round < 100; round += 1) {
      // Old keys in an order of the node's own. Now and then, all nodes bring the same new key between them.
      const keys = Array.from(
        { length: 2 + 6 * node },
        (_, at) => `k${(at * (7 + 6 * node)) % 20}`,
      );
      if (round % 10 === 0) keys.push(`k1-${round}`);
      for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
      const sources = await Promise.all(keys.map((key) => take(limiter, key)));
      assert.deepEqual(new Set(sources), new Set(["store"]));
    }
  };

  await Promise.all(nodes.map(run));

  for (const [key, count] of counts) assert.equal(await used(nodes[0]!, key), count, key);
});

test("a node that freezes with a lock loses it, and its check counts once afterwards", async (context) => {
  context.onTestFinished(extendTimeouts());
  const { limiter: other } = open(context, {});
  await take(other, "frozen");
  const database = new PostgresDatabase({ connectionString: server.url }, "tidegate.counts");
  const transact = database.transact.bind(database);
  let runs = 0;
  database.transact = (transaction) => {
    const { work } = transaction;
    transaction.work = (...read) => {
      // This process stands still until another one has got the row.
      runs += 1;
      if (runs === 1) {
        execFileSync("psql", [server.url, "--command", lockRow("frozen")], { timeout: 30_000 });
      }
      return work(...read);
    };
    return transact(transaction);
  };

  const decision = await new SqlStore(database).check({
    policy: createPolicy("api", api),
    key: "frozen",
    cost: 1,
  });

  assert.ok(runs > 1, "the transaction has been repeated");
  assert.ok(decision.allowed);
  assert.equal(await used(other, "frozen"), 2);
});
