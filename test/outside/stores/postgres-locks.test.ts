// Rows that several sessions want at once, in a real PostgreSQL. The store locks the row of a key to change its count.
// Contention for that lock must only delay a check. A key whose row is held by a transaction that stays open is stuck:
// that is an outage, but only for this key. `checkSource` makes a check and returns who decided it: "store", or a
// failure mode such as "fail-closed".

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { fixedWindow, type Limiter } from "tidegate";
import { postgresSchema } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, test } from "vitest";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";
import { PostgresDatabase } from "../../../packages/tidegate/src/stores/sql/postgres-database.ts";
import { SqlStore } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import {
  api,
  checkSource,
  holdTransaction,
  LIMIT,
  limitersOn,
  usedUnits,
} from "./postgres-limiter.ts";

const server = await startPostgres(["fsync=off"]);
afterAll(() => server.stop());
await server.query(postgresSchema());
const openLimiter = limitersOn(server.url);

/** Returns SQL that locks the row of a key, and changes nothing. */
const lockRow = (key: string) =>
  `UPDATE tidegate.counts SET expires = expires WHERE name = 'k:api:${key}'`;
const failingOpen = { ...api, timeout: "1s", onStoreFailure: "allow" } as const;
/** Under a long limit, `hybrid` may allow five units without asking. A larger cost always goes to the store. */
const BEYOND_CREDIT = 6;

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: a stuck key fails open and is not charged, and the store decides others`, async (context) => {
    const key = `locked-${coordination}`;
    const observer = openLimiter(context).limiter;
    await eventually(() => observer.ping());
    await checkSource(observer, key);
    const { limiter, warnings } = openLimiter(context, { api: { ...failingOpen, coordination } });
    await eventually(() => limiter.ping());

    const release = await holdTransaction(context, server.url, lockRow(key));
    const flood: Promise<string>[] = [];
    // More ticks than open a circuit, and more calls than fit into a batch.
    for (let tick = 0; tick < 8; tick += 1) {
      flood.push(...Array.from({ length: 150 }, () => checkSource(limiter, key, BEYOND_CREDIT)));
      assert.match(await checkSource(limiter, `other-${tick}`), /^(store|credit)$/);
    }

    // Beyond its limit, the backlog of the key is denied.
    const sources = (await Promise.all(flood)).filter((source) => source !== "overload");
    assert.deepEqual(new Set(sources), new Set(["fail-open"]));
    assert.ok(sources.length >= Math.min(LIMIT, flood.length));
    assert.equal(await checkSource(limiter, key, BEYOND_CREDIT), "fail-open");

    await release();
    assert.equal(await usedUnits(observer, key), 1);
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
      ...failingOpen,
      limits: [fixedWindow({ limit: 40, window: "36500d" })],
      coordination,
    };
    const nodes = Array.from({ length: 30 }, () => openLimiter(context, { url, api: policy }));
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
  const { limiter } = openLimiter(context);
  const request = { policy: "api", key: "full" };
  await checkSource(limiter, "full", LIMIT - 1);
  const release = await holdTransaction(context, server.url, lockRow("full"));

  const denial = await limiter.check([
    { ...request, cost: 2 },
    { policy: "api", key: "beside" },
  ]);
  assert.equal(denial.allowed, false);
  assert.equal(denial.source, "store");

  const changes = [limiter.reset(request), limiter.check(request)];
  assert.equal(await usedUnits(limiter, "full"), LIMIT - 1);

  await release();
  await Promise.all(changes);
  assert.equal(await usedUnits(limiter, "full"), 1);
  // The denied list has left no empty row for the key "beside".
  assert.deepEqual(await server.query("SELECT name FROM tidegate.counts WHERE state = ''"), []);
});

/** From now on, each update of a count in the table adds a row to TABLE_versions. */
async function recordVersions(table: string): Promise<void> {
  await server.query(`CREATE TABLE ${table}_versions ();
    CREATE FUNCTION ${table}_count() RETURNS trigger LANGUAGE plpgsql
      AS 'BEGIN INSERT INTO ${table}_versions DEFAULT VALUES; RETURN NEW; END';
    CREATE TRIGGER counts AFTER UPDATE ON ${table} FOR EACH ROW
      WHEN (NEW.name LIKE 'k:%') EXECUTE FUNCTION ${table}_count()`);
}

for (const size of [1, 3, 20]) {
  test(`${size} busy keys: a check adds one version of its row, and survives its deletion`, async (context) => {
    context.onTestFinished(extendTimeouts());
    const table = `tidegate.busy_${size}`;
    const { limiter } = openLimiter(context, { table });
    const keys = Array.from({ length: size }, (_, index) => `k${index}`);
    const checkAll = () => Promise.all(keys.map((key) => checkSource(limiter, key)));
    for (let count = 0; count < 5; count += 1) await checkAll();

    await recordVersions(table);
    for (let count = 0; count < 10; count += 1) await checkAll();
    assert.equal((await server.query(`SELECT FROM ${table}_versions`)).length, 10 * size);

    await server.query(`DELETE FROM ${table} WHERE name = 'k:api:k0'`);
    assert.deepEqual(new Set(await checkAll()), new Set(["store"]));
    const counts = await Promise.all(keys.map((key) => usedUnits(limiter, key)));
    // The deleted key starts again. The others have all 5 + 10 + 1 checks.
    assert.deepEqual(counts, [1, ...keys.slice(1).map(() => 16)]);
  });
}

/**
 * Returns the keys that a node checks at once. Each node takes another number of the same 20 keys, in another order.
 * In every tenth round all nodes add the same new key, whose name sorts between the old ones.
 */
function keysOf(node: number, round: number): string[] {
  const stride = 7 + 6 * node;
  const keys = Array.from({ length: 2 + 6 * node }, (_, index) => `k${(index * stride) % 20}`);
  if (round % 10 === 0) keys.push(`k1-${round}`);
  return keys;
}

test("nodes that lock the same rows, old and new ones, count exactly and never deadlock", async (context) => {
  context.onTestFinished(extendTimeouts());
  const nodes = Array.from({ length: 4 }, () => openLimiter(context, { table: "mixed" }).limiter);
  const counts = new Map<string, number>();
  const sendRounds = async (limiter: Limiter, node: number) => {
    for (let round = 0; round < 100; round += 1) {
      const keys = keysOf(node, round);
      for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
      const sources = await Promise.all(keys.map((key) => checkSource(limiter, key)));
      assert.deepEqual(new Set(sources), new Set(["store"]));
    }
  };

  await Promise.all(nodes.map(sendRounds));

  for (const [key, count] of counts) assert.equal(await usedUnits(nodes[0]!, key), count, key);
});

/**
 * Makes this process stand still in its first transaction, with the row locked, until psql has got that row.
 * Counts how often the work of a transaction runs.
 */
function freezeWhileLocking(database: PostgresDatabase, key: string) {
  const transact = database.transact.bind(database);
  const work = { runs: 0 };
  database.transact = (transaction) => {
    const decide = transaction.work;
    transaction.work = (...read) => {
      work.runs += 1;
      if (work.runs === 1) {
        execFileSync("psql", [server.url, "--command", lockRow(key)], { timeout: 30_000 });
      }
      return decide(...read);
    };
    return transact(transaction);
  };
  return work;
}

test("a node that freezes with a lock loses it, and its check counts once afterwards", async (context) => {
  context.onTestFinished(extendTimeouts());
  const { limiter: other } = openLimiter(context);
  await checkSource(other, "frozen");
  const database = new PostgresDatabase({ connectionString: server.url }, "tidegate.counts");
  const work = freezeWhileLocking(database, "frozen");

  const decision = await new SqlStore(database).check({
    policy: createPolicy("api", api),
    key: "frozen",
    cost: 1,
  });

  assert.ok(work.runs > 1, "the transaction has been repeated");
  assert.ok(decision.allowed);
  assert.equal(await usedUnits(other, "frozen"), 2);
});
