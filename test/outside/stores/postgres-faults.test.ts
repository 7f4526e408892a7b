// The store in a PostgreSQL that is stopped, frozen, out of connections or dumped, with a frozen node, and with too few
// permissions.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { after, type TestContext, test } from "node:test";
import pg from "pg";
import { createLimiter, fixedWindow, type Limiter, type PolicyOptions } from "tidegate";
import { type PostgresClient, postgresSchema, postgresStore } from "tidegate/postgres";
import { createPolicy } from "../../../packages/tidegate/src/policy/policy.ts";
import { InPostgres } from "../../../packages/tidegate/src/stores/sql/in-postgres.ts";
import { InRows } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import { eventually } from "../../support/eventually.ts";
import { extendTimeouts, patiently } from "../../support/patient.ts";
import { createPool, startPostgres } from "../../support/postgres-server.ts";

const server = await startPostgres(["fsync=off"]);
after(() => server.stop());
await server.query(postgresSchema());

const LIMIT = 2 ** 40;
const api = { limits: [fixedWindow({ limit: LIMIT, window: "36500d" })] };

function open(context: TestContext, more: { role?: string; table?: string; api?: PolicyOptions }) {
  const pool = createPool(server.url.replace("postgres@", `${more.role ?? "postgres"}@`));
  const store = postgresStore({ pool, table: more.table });
  const policies = { api: more.api ?? patiently(api) };
  const limiter = createLimiter<string>({ store, policies, telemetry: { onWarning() {} } });
  context.after(() => limiter.close().then(() => pool.end()));
  return { limiter, pool };
}

/** Returns the units in use, as soon as the store answers. */
function used(limiter: Limiter, key: string): Promise<number> {
  return eventually(async () => {
    const { source, remaining } = await limiter.peek({ policy: "api", key });
    assert.equal(source, "store");
    return LIMIT - remaining;
  });
}

async function take(limiter: Limiter, key: string, cost = 1) {
  return (await limiter.check({ policy: "api", key, cost })).source;
}

test("wrong options are rejected", () => {
  for (const pool of [undefined, new pg.Client(), server.url])
    assert.throws(() => postgresStore({ pool: pool as never }), { field: "pool" });
  for (const table of ["", "a;b", "Limits", "a.b.c", "x".repeat(56)])
    assert.throws(() => postgresStore({ pool: new pg.Pool(), table }), { field: "table" });
});

test("eight nodes create the table at once, and counts go beyond 2^31", async (context) => {
  context.after(extendTimeouts());
  const nodes = Array.from({ length: 8 }, () => open(context, { table: "created" }).limiter);
  const sources = await Promise.all(nodes.map((limiter) => take(limiter, "k", 2 ** 31)));
  assert.deepEqual(new Set(sources), new Set(["store"]));
  assert.equal(await used(nodes[0]!, "k"), 2 ** 34);
});

test("the longest key and id fit the index, and unused rows leave nothing behind", async (context) => {
  context.after(extendTimeouts());
  const { limiter } = open(context, { table: "long" });
  const text = (length: number) =>
    String.fromCharCode(...Array.from({ length }, (_, at) => 0x100 + ((at * 7_919) % 0xd000)));
  const requests = [text(200), "other"].map((key) => ({ policy: "api", key }));
  const reservation = await limiter.reserve(requests, { id: text(128) });
  assert.equal((await limiter.settle(reservation)).settled, true);
  await limiter.check({ policy: "api", key: "never", cost: LIMIT + 1 });
  const rows = await server.query("SELECT left(name, 2) AS kind FROM long ORDER BY name");
  assert.equal(rows.map(({ kind }) => kind).join(" "), "k: k: pi r:");
});

test("a role that lacks a permission is told which, and four permissions are enough", async (context) => {
  context.after(extendTimeouts());
  await server.query("CREATE ROLE app LOGIN");
  const ping = () => open(context, { role: "app", table: "migrated" }).limiter.ping();
  await assert.rejects(ping(), /the table migrated is missing.*postgresSchema\(\)/);
  await server.query(
    `${postgresSchema("migrated")} GRANT SELECT, INSERT, UPDATE ON migrated TO app`,
  );
  await assert.rejects(ping(), /GRANT SELECT, INSERT, UPDATE, DELETE ON migrated/);
  await server.query("GRANT DELETE ON migrated TO app");
  await ping();
});

test("a running pg_dump delays no check, not even that of a new node", async (context) => {
  context.after(extendTimeouts());
  await server.query(`INSERT INTO tidegate_counts
    SELECT 'filler' || n, repeat('x', 1000), 1e12 FROM generate_series(1, 20000) n`);
  // Nobody reads its output, so it stays in the middle of the table.
  const dump = spawn("pg_dump", [server.url, "--table", "tidegate_counts"]);
  context.after(() => dump.kill("SIGKILL"));
  const copies = async () =>
    (await server.query("SELECT FROM pg_stat_activity WHERE query LIKE 'COPY%'")).length;
  await eventually(async () => assert.equal(await copies(), 1));
  const { limiter } = open(context, {});
  for (let count = 0; count < 20; count += 1) assert.equal(await take(limiter, "dump"), "store");
  assert.equal(await copies(), 1);
});

for (const size of [1, 3, 20]) {
  test(`${size} busy keys: a check adds one version of its row, and survives its deletion`, async (context) => {
    context.after(extendTimeouts());
    const table = `busy_${size}`;
    const { limiter } = open(context, { table });
    const keys = Array.from({ length: size }, (_, index) => `k${index}`);
    const takeAll = () => Promise.all(keys.map((key) => take(limiter, key)));
    for (let count = 0; count < 5; count += 1) await takeAll();
    await server.query(`CREATE TABLE ${table}_versions ();
      CREATE FUNCTION ${table}_count() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO ${table}_versions DEFAULT VALUES; RETURN NEW; END';
      CREATE TRIGGER counts AFTER UPDATE ON ${table} FOR EACH ROW EXECUTE FUNCTION ${table}_count()`);
    for (let count = 0; count < 10; count += 1) await takeAll();
    assert.equal((await server.query(`SELECT FROM ${table}_versions`)).length, 10 * size);
    await server.query(`DELETE FROM ${table} WHERE name = 'k:api:k0'`);
    assert.deepEqual(new Set(await takeAll()), new Set(["store"]));
    const counts = await Promise.all(keys.map((key) => used(limiter, key)));
    assert.deepEqual(counts, [1, ...keys.slice(1).map(() => 16)]);
  });
}

test("nodes that lock the same rows, old and new ones, count exactly and never deadlock", async (context) => {
  context.after(extendTimeouts());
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

/** Locks a row in a connection of the test. Returns a function that lets it go once the store waits for it. */
async function holdRow(context: TestContext, table: string, name: string) {
  const holder = new pg.Client(server.url);
  await holder.connect();
  context.after(() => holder.end());
  await holder.query(`BEGIN; SELECT FROM ${table} WHERE name = '${name}' FOR UPDATE`);
  const waiters = () => server.query("SELECT FROM pg_locks WHERE NOT granted");
  return async (last: string) => {
    await eventually(async () => assert.equal((await waiters()).length, 1));
    const [result] = [await holder.query(`${last}; COMMIT`)].flat();
    return result!.rows;
  };
}

/** Locks rows and writes them, as a batch does. Returns the time of the transaction. */
async function lockRows(database: InPostgres, locked: string[], peeks: string[] = []) {
  let time = 0;
  const changes = locked.map((name) => ({ name, text: "x", expires: 0 }));
  const work = (_texts: unknown, now: number) => {
    time = now;
    return { changes, sweep: 0 };
  };
  await database.transact({ names: [...locked, ...peeks], locked, isOver: false, work });
  return time;
}

// The number of earlier transactions chooses the way to lock.
for (const [way, earlier] of Object.entries({ upsert: 1, "FOR UPDATE": 5 })) {
  test(`${way}: the time is read after the wait for the last lock`, async (context) => {
    const { pool } = open(context, {});
    const cases = [{ size: 1 }, { size: 3 }, { size: 20 }, { size: 3, peeks: ["peek"] }];
    for (const { size, peeks } of cases) {
      const database = new InPostgres(pool, "tidegate_counts");
      const names = Array.from({ length: size }, (_, index) => `time${10 + index}`);
      for (let count = 0; count < earlier; count += 1) await lockRows(database, names);
      const release = await holdRow(context, "tidegate_counts", names.at(-1)!);
      const time = lockRows(database, names, peeks);
      const [held] = await release("SELECT date_part('epoch', clock_timestamp()) * 1e6 AS until");
      assert.ok((await time) >= held.until, `${size} rows`);
    }
  });

  test(`${way}: locks have one order in a table of any collation`, async (context) => {
    const table = `collated_${earlier}`;
    // As from the migration of an ORM. This collation puts "a" before "B".
    await server.query(postgresSchema(table).replace('"C"', '"en-x-icu"'));
    const database = new InPostgres(open(context, {}).pool, table);
    for (let count = 0; count < earlier; count += 1) await lockRows(database, ["a", "B"]);
    const release = await holdRow(context, table, "B");
    const done = lockRows(database, ["a", "B"]);
    const free = await release(`SELECT name FROM ${table} ORDER BY name FOR UPDATE SKIP LOCKED`);
    await done;
    assert.deepEqual(free, [{ name: "a" }, { name: "B" }]);
  });
}

test("a damaged row fails only its own check", async (context) => {
  context.after(extendTimeouts());
  const { limiter } = open(context, { table: "damaged" });
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  const takeAll = () => Promise.all(keys.map((key) => take(limiter, key)));
  await takeAll();
  await server.query(
    "UPDATE damaged SET state = E'\\nfirst\\tline\\nsecond' WHERE name = 'k:api:k0'",
  );
  assert.deepEqual(await takeAll(), ["fail-closed", ...keys.slice(1).map(() => "store")]);
});

test("expired rows are deleted in small steps", async (context) => {
  context.after(extendTimeouts());
  await server.query(`${postgresSchema("old")}
    INSERT INTO old SELECT 'k:gone:' || n, 'x', n FROM generate_series(1, 1000) n`);
  const { limiter } = open(context, { table: "old" });
  const left = async () => (await server.query("SELECT FROM old WHERE state = 'x'")).length;
  await limiter.ping();
  assert.equal(await left(), 1_000 - 256);
  await Promise.all(Array.from({ length: 600 }, (_, index) => take(limiter, `${index}`)));
  assert.equal(await left(), 0);
  assert.equal(await used(limiter, "0"), 1);
});

test("a node that freezes with a lock loses it, and its check counts once afterwards", async (context) => {
  context.after(extendTimeouts());
  const { limiter: other, pool } = open(context, {});
  await take(other, "frozen");
  const database = new InPostgres(pool, "tidegate_counts");
  const transact = database.transact.bind(database);
  let runs = 0;
  database.transact = (transaction) => {
    const { work } = transaction;
    transaction.work = (texts, now) => {
      // This process stands still until another one has got the row.
      const sql = "UPDATE tidegate_counts SET expires = expires WHERE name = 'k:api:frozen'";
      if (runs++ === 0) execFileSync("psql", [server.url, "--command", sql], { timeout: 30_000 });
      return work(texts, now);
    };
    return transact(transaction);
  };
  const decision = await new InRows(database).decide(createPolicy("api", api), "frozen", 1, true);
  assert.ok(runs > 1 && decision.allowed);
  assert.equal(await used(other, "frozen"), 2);
});

for (const [statement, source] of Object.entries({ BEGIN: "store", COMMIT: "fail-closed" })) {
  test(`a check counts once if the answer to its ${statement} is lost`, async (context) => {
    context.after(extendTimeouts());
    const { limiter, pool } = open(context, {});
    await limiter.ping();
    let lost = 0;
    pool.once("acquire", (client: PostgresClient) => {
      const query = client.query.bind(client);
      client.query = async (text) => {
        const result = await query(text);
        if (!text.split(" ").includes(statement)) return result;
        lost += 1;
        throw new Error("Connection terminated unexpectedly");
      };
    });
    assert.equal(await take(limiter, statement), source);
    assert.equal(lost, 1);
    assert.equal(await used(limiter, statement), 1);
  });
}

test("the circuit opens and closes, and the default timeout is 250 ms", async (context) => {
  const { pool } = open(context, { role: "late" });
  const changes: string[] = [];
  const limiter = createLimiter({
    store: postgresStore({ pool }),
    policies: { api },
    telemetry: {
      onCircuitChange: ({ state, timeoutMs }) => changes.push(`${state} ${timeoutMs}`),
    },
  });
  context.after(() => limiter.close());
  await eventually(async () => {
    assert.equal(await take(limiter, "circuit"), "fail-open");
    assert.equal(changes[0], "open 250");
  });
  await server.query("CREATE ROLE late LOGIN; GRANT ALL ON tidegate_counts TO late");
  await eventually(async () => {
    assert.equal(await take(limiter, "circuit"), "store");
    assert.match(changes.at(-1)!, /^closed/);
  });
});

test("out of connections: the policy answers, with the reason, until there is one", async (context) => {
  await server.query(
    "CREATE ROLE few LOGIN CONNECTION LIMIT 0; GRANT ALL ON tidegate_counts TO few",
  );
  const { limiter } = open(context, { role: "few", api });
  assert.equal(await take(limiter, "few"), "fail-open");
  await eventually(() => assert.rejects(limiter.ping(), /too many connections/));
  await server.query("ALTER ROLE few CONNECTION LIMIT 1");
  assert.equal(await used(limiter, "few"), 0);
});

test("frozen: the policy answers, the pool does not fill, and no check counts late", async (context) => {
  const { limiter, pool } = open(context, {});
  await eventually(() => limiter.ping());
  server.signal("SIGSTOP");
  try {
    for (let count = 0; count < 4; count += 1)
      assert.equal(await take(limiter, "stopped"), "fail-closed");
    assert.ok(pool.totalCount <= 1, `${pool.totalCount} connections`);
  } finally {
    server.signal("SIGCONT");
  }
  assert.equal(await used(limiter, "stopped"), 0);
});

test("crashed and restarted: the policy answers, and all counts are back", async (context) => {
  context.after(extendTimeouts());
  const { limiter } = open(context, {});
  const { limiter: idle } = open(context, {});
  for (const node of [limiter, idle]) assert.equal(await take(node, "crash", 5), "store");
  await server.crash();
  assert.equal(await take(limiter, "crash"), "fail-closed");
  await server.start();
  assert.equal(await take(idle, "crash"), "store");
  assert.equal(await used(limiter, "crash"), 11);
});
