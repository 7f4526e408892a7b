// The store as a guest in the application's PostgreSQL, where it meets pools, roles, locks and backups that are not its
// own. The tests share one server, and keep apart by their own roles, tables or keys. `extendTimeouts` keeps a busy
// machine from causing a timeout where none is expected. `checkSource` makes a check and returns who decided it:
// "store", or a failure mode such as "fail-closed". The faults that all stores share are in store-faults.test.ts.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { Socket } from "node:net";
import pg from "pg";
import { createLimiter, fixedWindow } from "tidegate";
import { betterAuthStorage } from "tidegate/drop-in";
import { postgresSchema, postgresStore } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { patiently } from "tidegate-test-support/patient-policies";
import { createPool, startPgBouncer, startPostgres } from "tidegate-test-support/postgres-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, test, vi } from "vitest";
import { PostgresDatabase } from "../../../packages/tidegate/src/stores/sql/postgres-database.ts";
import {
  PostgresSession,
  type Statement,
} from "../../../packages/tidegate/src/stores/sql/postgres-session.ts";
import { SqlStore } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import { blockProcess } from "../../behaviour/store-faults/busy-start.ts";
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

test("wrong options are rejected, without the password", () => {
  const wrongUrls = [
    undefined,
    "",
    "redis://a:secret@b",
    "postgres://a:secret/@b",
    "password=secret",
  ];
  const withoutSecret = /^(?!.*secret)/;
  for (const url of wrongUrls)
    assert.throws(() => postgresStore({ url }), { field: "url", message: withoutSecret });
  assert.throws(() => postgresStore({ url: server.url, config: {} }), { field: "config" });
  assert.throws(
    () => postgresStore({ pool: new pg.Pool() } as never),
    /its own connection.*PGlite/,
  );
  for (const table of ["", "a;b", "Limits", "a.b.c", "x".repeat(56)]) {
    assert.throws(() => postgresStore({ url: server.url, table }), { field: "table" });
  }
});

test("a check works inside a transaction that fills the application's pool", async (context) => {
  context.onTestFinished(extendTimeouts());
  const pool = createPool(server.url, { max: 1, types: { getTypeParser: () => () => "parsed" } });
  const limiter = createLimiter({
    store: postgresStore({ config: pool.options }),
    policies: { api: patiently(api) },
    telemetry: { onWarning() {} },
  });
  context.onTestFinished(() => limiter.close().then(() => pool.end()));

  const client = await pool.connect();
  await client.query("BEGIN READ ONLY");
  const source = await checkSource(limiter, "inside");
  await client.query("ROLLBACK");
  client.release();

  assert.equal(source, "store");
  assert.equal(await usedUnits(limiter, "inside"), 1);
});

test("by default, a limit holds while the application fills PgBouncer's pool", async (context) => {
  const bouncer = await startPgBouncer(server);
  context.onTestFinished(() => bouncer.stop());
  // Three open transactions take all of PgBouncer's sessions.
  for (let count = 0; count < 3; count += 1) await holdTransaction(context, bouncer.url, "SELECT");
  const limits = [fixedWindow({ limit: 20, window: "36500d" })];
  const { limiter } = openLimiter(context, { url: bouncer.url, table: "pooled", api: { limits } });

  let allowed = 0;
  for (let count = 0; count < 400; count += 1) {
    if ((await limiter.check({ policy: "api", key: "k" })).allowed) allowed += 1;
  }

  assert.equal(allowed, 20);
});

test("no key is in the text of a statement, and no other role can reach the table", async (context) => {
  context.onTestFinished(extendTimeouts());
  await server.query("CREATE DATABASE open");
  const url = server.url.replace(/postgres$/, "open");
  const grantToAnon = "CREATE ROLE anon; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO anon";
  const commit = await holdTransaction(context, url, grantToAnon);
  await commit();
  const { mock } = vi.spyOn(pg.Client.prototype, "query");
  const { limiter } = openLimiter(context, { url });

  await Promise.all(["192.0.2.1", "192.0.2.2"].map((key) => checkSource(limiter, key)));
  await limiter.usage({ policy: "api", key: "192.0.2.1" });
  await limiter.reset({ policy: "api", key: "192.0.2.1" });

  const sql = mock.calls.map((call) => Reflect.get(Object(call[0]), "text")).join();
  assert.match(sql, /INSERT INTO/);
  assert.doesNotMatch(sql, /192\.0/);
  await assert.rejects(
    holdTransaction(context, url, "SET ROLE anon; TABLE tidegate.counts"),
    /permission denied for schema/,
  );
});

test("a role that cannot create the table gets the SQL, and a missing permission is named", async (context) => {
  context.onTestFinished(extendTimeouts());
  await server.query("CREATE ROLE app LOGIN");
  const ping = () => openLimiter(context, { role: "app", table: "migrated.counts" }).limiter.ping();

  // The error ends with the SQL that an administrator must run.
  const { message } = await ping().catch((error) => error);
  await server.query(message.split("run this as another role: ")[1]);
  await ping();

  await server.query("REVOKE DELETE ON migrated.counts FROM app");
  await assert.rejects(ping(), /GRANT SELECT, INSERT, UPDATE, DELETE ON migrated.counts TO app/);
});

/** Creates a role with all permissions on the tables of the store. */
function createRole(role: string, options = "") {
  return server.query(`CREATE ROLE ${role} LOGIN ${options};
    GRANT USAGE ON SCHEMA tidegate TO ${role}; GRANT ALL ON ALL TABLES IN SCHEMA tidegate TO ${role}`);
}

test("usage fails if row security hides the rows", async (context) => {
  context.onTestFinished(extendTimeouts());
  await server.query(postgresSchema("hidden"));
  await createRole("blind");
  const { limiter } = openLimiter(context, { role: "blind", table: "hidden" });
  assert.equal(await checkSource(limiter, "k"), "store");

  await server.query("ALTER TABLE tidegate.hidden ENABLE ROW LEVEL SECURITY");
  await assert.rejects(limiter.usage({ policy: "api", key: "k" }), /DISABLE ROW LEVEL SECURITY/);
});

/** Returns the process ids of the connections of a role. */
const sessionsOf = (role: string) =>
  server.query(`SELECT pid FROM pg_stat_activity WHERE usename = '${role}'`);

test("a locked table is an outage, in which the store keeps its one connection", async (context) => {
  context.onTestFinished(extendTimeouts());
  await createRole("waiting");
  const { limiter } = openLimiter(context, { role: "waiting" });
  await checkSource(limiter, "table");
  const before = await sessionsOf("waiting");

  await holdTransaction(context, server.url, "LOCK tidegate.counts");
  assert.equal(await checkSource(limiter, "table"), "fail-closed");
  assert.equal((await limiter.peek({ policy: "api", key: "table" })).source, "fail-closed");
  await assert.rejects(limiter.ping(), /another session has locked the table/);
  assert.deepEqual(await sessionsOf("waiting"), before);
});

test("commits that wait for a missing standby leave no connections behind", async (context) => {
  await createRole("committing");
  const { limiter } = openLimiter(context, { role: "committing" });
  await eventually(() => limiter.ping());
  // With the name of a standby that does not exist, each commit waits for ever.
  const setStandby = async (name: string) => {
    await server.query(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
    await server.query("SELECT pg_reload_conf()");
  };
  context.onTestFinished(() => setStandby(""));

  await setStandby("gone");
  await eventually(async () => assert.equal(await checkSource(limiter, "standby"), "fail-closed"));
  for (let count = 0; count < 5; count += 1) {
    assert.equal(await checkSource(limiter, `standby-${count}`), "fail-closed");
  }
  await eventually(async () => assert.equal((await sessionsOf("committing")).length, 1));
});

test("a server that calls itself PGlite is rejected, and keeps no connection", async (context) => {
  context.onTestFinished(extendTimeouts());
  await createRole("lite");
  // For this role, a function of the test hides the built-in version().
  await server.query(`ALTER ROLE lite SET search_path = public, pg_catalog;
    CREATE FUNCTION public.version() RETURNS text RETURN 'PostgreSQL 19.0 (PGlite 0.6.3)'`);

  await assert.rejects(openLimiter(context, { role: "lite" }).limiter.ping(), /it is PGlite/);
  await eventually(async () => assert.deepEqual(await sessionsOf("lite"), []));
});

/** Creates a role that needs its password. The server trusts all others. */
async function createSecuredRole(name: string, password: string): Promise<void> {
  await createRole(name, `PASSWORD '${password}'`);
  const [{ hba_file: file } = {}] = await server.query("SHOW hba_file");
  writeFileSync(`${file}`, `host all ${name} all scram-sha-256\n${readFileSync(`${file}`)}`);
  await server.query("SELECT pg_reload_conf()");
}

test("a placeholder from a function or PGPASSWORD is rejected, even if the server accepts it", async (context) => {
  context.onTestFinished(extendTimeouts());
  const placeholder = `\${DB_PASSWORD}`;
  await createSecuredRole("guessed", placeholder);
  const { hostname: host, port, pathname } = new URL(server.url);
  const login = { host, port: Number(port), database: pathname.slice(1), user: "guessed" };
  const assertRejected = async (config: object) => {
    const store = new SqlStore(new PostgresDatabase(config, "tidegate.counts"));
    await assert.rejects(store.ping(), /the password has a placeholder/);
  };

  await eventually(() => assertRejected({ ...login, password: async () => placeholder }));

  process.env.PGPASSWORD = placeholder;
  context.onTestFinished(() => {
    delete process.env.PGPASSWORD;
  });
  await assertRejected(login);
});

test("a login without the password leaves no socket open", async (context) => {
  context.onTestFinished(extendTimeouts());
  await createSecuredRole("secured", "secret");

  await eventually(async () => {
    const socket = new Socket();
    const config = {
      connectionString: server.url.replace("postgres@", "secured@"),
      stream: () => socket,
    };
    const store = new SqlStore(new PostgresDatabase(config, "tidegate.counts"));
    await assert.rejects(store.ping(), /check the user and the password/);
    assert.ok(socket.destroyed);
  });
});

test("out of connections: the policy answers, with the reason, until there is one", async (context) => {
  await createRole("few", "CONNECTION LIMIT 0");
  const { limiter } = openLimiter(context, { role: "few", api });

  assert.equal(await checkSource(limiter, "few"), "fallback");
  await eventually(() => assert.rejects(limiter.ping(), /too many connections/));

  await server.query("ALTER ROLE few CONNECTION LIMIT 1");
  await eventually(async () => assert.equal(await usedUnits(limiter, "few"), 1));
});

test("a call that queues behind a silent connection succeeds, although the process is busy", async (context) => {
  const proxy = await startFaultProxy({ target: server.port });
  const connectionString = server.url.replace(`:${server.port}`, `:${proxy.port}`);
  const database = new PostgresDatabase({ connectionString }, "tidegate.counts");
  context.onTestFinished(() => proxy.stop().then(() => database.close()));
  const store = new SqlStore(database);

  await proxy.turn({ kind: "mute" });
  // The pool goes on waiting for this connection, and has no room for another.
  await assert.rejects(store.ping(), /a transaction took more than/);

  await proxy.turn({ kind: "pass" });
  context.onTestFinished(extendTimeouts());
  const queued = store.ping();
  // The event loop stands still while the ping waits for its connection.
  setImmediate(blockProcess);
  await queued;
});

test("a limiter that closes during a pause leaves no connection open", async (context) => {
  await createRole("closing");
  const { limiter } = openLimiter(context, { role: "closing" });

  const pending = [checkSource(limiter, "closing"), limiter.close()];
  // The event loop stands still two turns later, while the check and the close are under way.
  setImmediate(() => setImmediate(blockProcess));
  await Promise.all(pending);

  // After a minute, the pool would close it anyway.
  await eventually(async () => assert.deepEqual(await sessionsOf("closing"), []), 30_000);
});

test("eight nodes create the table at once, and counts go beyond 2^31", async (context) => {
  context.onTestFinished(extendTimeouts());
  const nodes = Array.from(
    { length: 8 },
    () => openLimiter(context, { table: "created.counts" }).limiter,
  );

  const sources = await Promise.all(nodes.map((limiter) => checkSource(limiter, "k", 2 ** 31)));

  assert.deepEqual(new Set(sources), new Set(["store"]));
  assert.equal(await usedUnits(nodes[0]!, "k"), 8 * 2 ** 31);
});

test("the longest key and id fit the index, and unused rows leave nothing behind", async (context) => {
  context.onTestFinished(extendTimeouts());
  const { limiter } = openLimiter(context, { table: "long" });
  // Characters of several bytes and without a pattern, so that PostgreSQL cannot compress them.
  const incompressible = (length: number) =>
    String.fromCharCode(...Array.from({ length }, (_, at) => 0x100 + ((at * 7_919) % 0xd000)));
  const requests = [incompressible(200), "other"].map((key) => ({ policy: "api", key }));

  const reservation = await limiter.reserve(requests, { id: incompressible(128) });
  assert.equal((await limiter.settle(reservation)).settled, true);
  await limiter.check({ policy: "api", key: "never", cost: LIMIT + 1 });

  // The first two letters of a row's name are its kind. The two keys have a row each, and the key "never" has none.
  const rows = await server.query("SELECT left(name, 2) AS kind FROM tidegate.long ORDER BY name");
  assert.equal(rows.map(({ kind }) => kind).join(" "), "k: k: m: pi r:");
});

test("a running pg_dump delays no check, not even that of a new node", async (context) => {
  context.onTestFinished(extendTimeouts());
  await server.query(`INSERT INTO tidegate.counts
    SELECT 'filler' || n, repeat('x', 1000), 1e12 FROM generate_series(1, 20000) n`);
  // Nobody reads its output, so it stays in the middle of the table.
  const dump = spawn("pg_dump", [server.url, "--table", "tidegate.counts"]);
  context.onTestFinished(() => {
    dump.kill("SIGKILL");
  });
  const runningDumps = async () =>
    (await server.query("SELECT FROM pg_stat_activity WHERE query LIKE 'COPY%'")).length;
  await eventually(async () => assert.equal(await runningDumps(), 1));

  const { limiter } = openLimiter(context);
  for (let count = 0; count < 20; count += 1)
    assert.equal(await checkSource(limiter, "dump"), "store");
  assert.equal(await runningDumps(), 1);
});

test("expired rows are deleted in small steps", async (context) => {
  context.onTestFinished(extendTimeouts());
  await server.query(`${postgresSchema("old")}
    INSERT INTO tidegate.old SELECT 'k:gone:' || n, 'x', n FROM generate_series(1, 1000) n`);
  const { limiter } = openLimiter(context, { table: "old" });
  const expiredRows = async () =>
    (await server.query("SELECT FROM tidegate.old WHERE state = 'x'")).length;

  await limiter.ping();
  // The size of the store's first sweep: SWEEP_AFTER_ROWS times SWEPT_PER_NEW_ROW, in batch-transactions.ts.
  const firstSweepRows = 256;
  assert.equal(await expiredRows(), 1_000 - firstSweepRows);

  // New rows cause further sweeps.
  await Promise.all(Array.from({ length: 600 }, (_, index) => checkSource(limiter, `${index}`)));
  assert.equal(await expiredRows(), 0);
  assert.equal(await usedUnits(limiter, "0"), 1);
});

/** Ends the connection once, after the server has run a batch that ends with this statement. Counts the losses. */
function loseAnswerTo(statement: string) {
  const answers = { lost: 0 };
  const { run } = PostgresSession.prototype;
  async function runAndLose(this: PostgresSession, ...statements: Statement[]) {
    const results = await run.apply(this, statements);
    const [lastSql] = statements.at(-1)!;
    if (answers.lost > 0 || !lastSql.startsWith(statement)) return results;

    answers.lost += 1;
    return run.call(this, ["SELECT pg_terminate_backend(pg_backend_pid())"]);
  }
  vi.spyOn(PostgresSession.prototype, "run").mockImplementation(runAndLose);
  return answers;
}

// Before its COMMIT, a transaction can be repeated. After it, the store cannot know whether the check was counted.
for (const [statement, source] of Object.entries({ SELECT: "store", COMMIT: "fail-closed" })) {
  test(`a check counts once if the answer to its ${statement} is lost`, async (context) => {
    context.onTestFinished(extendTimeouts());
    const { limiter } = openLimiter(context);
    await checkSource(limiter, "connected");

    const answers = loseAnswerTo(statement);

    assert.equal(await checkSource(limiter, statement), source);
    assert.equal(answers.lost, 1);
    assert.equal(await usedUnits(limiter, statement), 1);
  });
}

test("the onStoreFailure of a drop-in store wins over the default of PostgreSQL", async (context) => {
  const store = postgresStore({ url: "postgres://127.0.0.1:1" });
  const storage = betterAuthStorage({ store, onStoreFailure: "error" });
  context.onTestFinished(() => storage.close());

  await assert.rejects(storage.consume("ann", { window: 60, max: 1 }), {
    code: "STORE_UNAVAILABLE",
  });
});
