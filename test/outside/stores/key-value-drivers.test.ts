// The behaviour that only one of the built-in adapters has: its set-up, its expiry, and the habits of its driver.

import assert from "node:assert/strict";
import { createLimiter, type Store, slidingLog, type Warning } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, test } from "vitest";
import { LIMIT, Node, PASSWORD } from "../../behaviour/store-faults/scene.ts";
import { startDynamodbFront, throttleWrites } from "./key-value-dynamodb-front.ts";
import {
  createProject,
  type EntryPoint,
  type Project,
  type StoreOptions,
} from "./key-value-project.ts";
import { type DatabaseServer, runSql, START_SERVER } from "./key-value-servers.ts";

const STAY = "TIDEGATE_EXPIRED_COUNTS_STAY";
const URLS = { mysql: "mysql://h/d", mongodb: "mongodb://h/d", dynamodb: "http://127.0.0.1:1" };
let project: Project;

function open(scope: Scope, entryPoint: EntryPoint, options: StoreOptions): Node {
  const node = new Node(project.createStore(entryPoint, options), {});
  scope.onTestFinished(() => node.limiter.close());
  return node;
}

async function startProxy(scope: Scope, server: DatabaseServer) {
  const proxy = await startFaultProxy({ target: server.port });
  scope.onTestFinished(() => proxy.stop());
  return { proxy, url: server.url.replace(`${server.port}`, `${proxy.port}`) };
}

/** By default, it fills the driver's pool. */
const takeMany = (node: Node, length = 64) =>
  Promise.all(Array.from({ length }, () => node.take(crypto.randomUUID())));

/** The tests of each database with a driver. */
function testPool(entryPoint: keyof typeof URLS, getServer: () => DatabaseServer): void {
  for (const checks of [1, 64]) {
    test(`after a silent failover, the store is back within seconds: ${checks} at once`, async (context) => {
      const toOldPrimary = await startProxy(context, getServer());
      const { proxy, url } = await startProxy(context, getServer());
      proxy.leadTo(toOldPrimary.proxy.port);
      const node = open(context, entryPoint, { url });
      const decidesAll = (length: number) => async () =>
        assert.deepEqual(new Set(await takeMany(node, length)), new Set(["store"]));
      await eventually(decidesAll(64));

      // The open connections stay silent for good, and new ones reach a healthy server.
      await toOldPrimary.proxy.turn({ kind: "drop", percent: 100 });
      proxy.leadTo(getServer().port);
      assert.ok((await takeMany(node, checks)).includes("fail-open"));

      await eventually(decidesAll(checks), 15_000);
    });
  }

  test("its connections close with the last limiter, and open again for the next", async (context) => {
    const { proxy, url } = await startProxy(context, getServer());
    const store = project.createStore(entryPoint, { url });
    for (const used of [1, 2]) {
      const node = new Node(store, {});
      await node.ready();
      await node.take("reopened");
      assert.equal(await node.used("reopened"), used);
      await node.limiter.close();
      await eventually(() => assert.equal(proxy.connections, 0));
    }
  });

  test("wrong options are rejected by name, and no error shows the password", () => {
    const url = URLS[entryPoint];
    const cases: [StoreOptions, string][] = [
      [{ url: `redis://app:${PASSWORD}@h` }, "url"],
      [{ url: url.replace("//", `//app:${PASSWORD}/@[`) }, "url"],
      [{ url: url.replace("//", `//app:\${PASSWORD}@`) }, "url"],
      [{ client: {} }, "client"],
      [{ url, client: {} }, "client"],
      [{ url, maxValueBytes: 16_000_001 }, "maxValueBytes"],
      entryPoint === "mongodb"
        ? [{ url, collection: "a$b" }, "collection"]
        : [{ url, table: "a; b" }, "table"],
    ];
    for (const [options, field] of cases) {
      const create = () => project.createStore(entryPoint, options);
      assert.throws(create, { code: "INVALID_OPTION", field });
      assert.throws(create, ({ message }: Error) => !message.includes(PASSWORD));
    }
  });
}

/** The application's client must count as the store's own does, and still work after the limiter is closed. */
async function shareClient(scope: Scope, entryPoint: EntryPoint, url: string, client: unknown) {
  const key = crypto.randomUUID();
  const [onClient, onUrl] = [open(scope, entryPoint, { client }), open(scope, entryPoint, { url })];
  for (const node of [onClient, onUrl, onClient]) {
    await node.ready();
    await node.take(key);
  }
  assert.equal(await onUrl.used(key), 3);
  await onClient.limiter.close();
}

function testSql(name: "mysql" | "mariadb"): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  const query = (sql: string) => runSql(project.require, server.url, sql);
  beforeAll(async () => {
    server = await START_SERVER[name](project.require, scope);
  });

  testPool("mysql", () => server);

  test("the store deletes expired rows without an event, and keeps the others", async (context) => {
    const rows = Array.from(
      { length: 2_500 },
      (_, at) => `('tidegate_old${at}', '', UNIX_TIMESTAMP() - 1)`,
    );
    await query(`${project.mysqlSchema("swept")} INSERT swept VALUES ${rows}, ('session', '', 0)`);
    const node = open(context, "mysql", { url: server.url, table: "swept" });
    await node.ready();
    await node.take("kept");

    await eventually(async () => {
      await node.take("traffic");
      assert.deepEqual(
        await query("SELECT id FROM swept WHERE id LIKE 'tidegate_old%' LIMIT 1"),
        [],
      );
    }, 9_000);
    assert.equal(await node.used("kept"), 1);
    assert.equal((await query("SELECT id FROM swept WHERE id = 'session'")).length, 1);
  });

  test("a pool without autocommit is reported, and keeps no lock", async (context) => {
    const pool = project.require("mysql2").createPool({ uri: server.url });
    pool.on("connection", (connection: typeof pool) => connection.query("SET autocommit = 0"));
    context.onTestFinished(() => pool.promise().end());
    await query(project.mysqlSchema("uncommitted"));
    const node = open(context, "mysql", { client: pool, table: "uncommitted" });

    assert.match(await node.warns("TIDEGATE_STORE_UNAVAILABLE"), /turn autocommit on/);
    await node.limiter.close();
    await query("SET innodb_lock_wait_timeout = 5; SELECT * FROM uncommitted FOR UPDATE");
  });

  test("it works on both kinds of pool, whatever their format of rows", async (context) => {
    for (const module of ["mysql2", "mysql2/promise"]) {
      const pool = project
        .require(module)
        .createPool({ uri: server.url, nestTables: true, typeCast: false });
      await shareClient(context, "mysql", server.url, pool);
      await (pool.promise?.() ?? pool).query("SELECT 1");
      await pool.end();
    }
  });

  test("a row that another program has locked does not use up the server's connections", async (context) => {
    const node = open(context, "mysql", { url: server.url, table: "locked" });
    await node.ready();
    await node.take("k");
    const holder = await project.require("mysql2/promise").createConnection(server.url);
    context.onTestFinished(() => holder.end());
    await holder.query("BEGIN");
    await holder.query("SELECT * FROM locked FOR UPDATE");

    assert.equal(await node.take("k"), "fail-open");
    const waiting =
      "SELECT id FROM information_schema.processlist WHERE info LIKE 'UPDATE%locked%'";
    await eventually(async () => assert.deepEqual(await query(waiting), []), 10_000);
  });

  if (name === "mariadb") return;

  test("a user who may not create the table gets the SQL, and one who may not delete a warning", async (context) => {
    await query("CREATE USER plain; GRANT SELECT, INSERT, UPDATE ON shop.* TO plain");
    const node = open(context, "mysql", {
      url: server.url.replace("root", "plain"),
      table: "granted",
    });
    const message = await node.warns("TIDEGATE_STORE_UNAVAILABLE");

    await query(/CREATE TABLE .*?;/.exec(message)![0]);
    await node.ready();
    assert.match(await node.warns(STAY), /GRANT DELETE ON `granted`/);
  });

  test("after a demotion, the store leaves its connections to the replica", async (context) => {
    await query("CREATE USER moved; GRANT ALL ON shop.* TO moved");
    const { proxy, url } = await startProxy(context, server);
    const node = open(context, "mysql", { url: url.replace("root", "moved") });
    await node.ready();
    await takeMany(node);

    const primary = await START_SERVER.mariadb(project.require, context);
    await query("SET GLOBAL read_only = ON");
    context.onTestFinished(() => query("SET GLOBAL read_only = OFF"));
    proxy.leadTo(primary.port);

    assert.equal(await node.take("first"), "fail-open");
    assert.equal(await node.take("second"), "store");
  });
}

function testMongodb(): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  const connect = (context: Scope, url: string, options = {}) => {
    const client = new (project.require("mongodb").MongoClient)(url, options);
    context.onTestFinished(() => client.close());
    return client;
  };
  beforeAll(async () => {
    server = await START_SERVER.mongodb(project.require, scope);
  });

  testPool("mongodb", () => server);

  test("it works on the application's client, and leaves no listener there", async (context) => {
    const client = connect(context, server.url, { readPreference: "secondary" });
    await shareClient(context, "mongodb", server.url, client);
    await client.db().command({ ping: 1 });
    assert.equal(client.listenerCount("serverHeartbeatFailed"), 0);
  });

  test("its own client has a heartbeat every two seconds, unless the URL sets another", async (context) => {
    const admin = connect(context, server.url).db("admin");
    const cases = { "": 2_000, "&heartbeatFrequencyMS=7000": 7_000 };
    for (const [option, maxAwaitTimeMS] of Object.entries(cases)) {
      const appName = `every${maxAwaitTimeMS}`;
      await open(context, "mongodb", { url: `${server.url}?appName=${appName}${option}` }).ready();

      await eventually(async () => {
        const { inprog } = await admin.command({ currentOp: 1, appName });
        assert.partialDeepStrictEqual(inprog, [{ command: { maxAwaitTimeMS } }]);
      });
    }
  });

  test("it does not reopen a client that the application has closed", async (context) => {
    const client = connect(context, server.url);
    const node = open(context, "mongodb", { client });
    await node.ready();
    await client.close();

    assert.equal(await node.take("late"), "fail-open");
  });

  test("it recovers after the driver has given up its first connection", async (context) => {
    const { proxy, url } = await startProxy(context, server);
    await proxy.turn({ kind: "refuse" });
    const client = connect(context, url, { serverSelectionTimeoutMS: 100 });
    await assert.rejects(client.db().command({ ping: 1 }));
    const node = open(context, "mongodb", { client });
    await node.warns("TIDEGATE_STORE_UNAVAILABLE");

    await proxy.turn({ kind: "pass" });
    await node.ready();
  });

  test("the store creates a TTL index, and each write keeps its document for long enough", async (context) => {
    const counts = connect(context, server.url).db().collection("expiring");
    const adapter = project.openAdapter("mongodb", { url: server.url, table: "expiring" });
    context.onTestFinished(() => adapter.close());
    for (const _id of ["session", "tidegate_old"]) {
      await counts.insertOne({ _id, value: "", expiresAt: new Date() });
    }

    let expected: Awaited<ReturnType<typeof adapter.get>>;
    for (const [round, ttlSeconds] of [60, 90, 150, 60, 3_600].entries()) {
      const neededUntil = Date.now() + 1_000 * ttlSeconds;
      const change = { expected: expected ?? undefined, value: `${round}`, ttlSeconds };
      expected = (await adapter.compareAndSet("kept", change)) as typeof expected;
      assert.ok((await counts.findOne({ _id: "kept" })).expiresAt >= neededUntil);
    }
    await eventually(async () => assert.equal(await adapter.get("tidegate_old"), undefined));
    assert.ok(await adapter.get("session"), "a document of the application stays");
    assert.equal((await adapter.get("kept"))?.value, "4");
  });

  test("majority reads in the URL do not make the store read old values", async (context) => {
    const options = ["--replSet=shop", "--setParameter=enableTestCommands=1"];
    const url = `${(await START_SERVER.mongodb(project.require, context, options)).url}?directConnection=true`;
    const admin = connect(context, url).db("admin");
    await admin.command({
      replSetInitiate: { _id: "shop", members: [{ _id: 0, host: new URL(url).host }] },
    });

    const nodes = [1, 2].map(() =>
      open(context, "mongodb", { url: `${url}&w=1&readConcernLevel=majority` }),
    );
    for (const node of nodes) await node.ready();
    // From now on, a majority read sees no further write.
    await admin.command({ configureFailPoint: "disableSnapshotting", mode: "alwaysOn" });

    context.onTestFinished(extendTimeouts());
    for (let count = 1; count <= 20; count += 1) {
      assert.partialDeepStrictEqual(await nodes[count % 2]!.check("k"), {
        source: "store",
        remaining: LIMIT - count,
      });
    }
  });
}

function testDynamodb(): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  const connect = (context: Scope, endpoint: string) => {
    const client = new (project.require("@aws-sdk/client-dynamodb").DynamoDB)({ endpoint });
    context.onTestFinished(() => client.destroy());
    return client;
  };
  beforeAll(async () => {
    server = await START_SERVER.dynamodb(project.require, scope);
  });

  testPool("dynamodb", () => server);

  test("it works on the application's client", async (context) => {
    const client = connect(context, server.url);
    await shareClient(context, "dynamodb", server.url, client);
    await client.listTables({});
  });

  test("after a silent failover, one call clears the idle sockets of the application's client", async (context) => {
    const toOldPrimary = await startProxy(context, server);
    const { proxy, url } = await startProxy(context, server);
    proxy.leadTo(toOldPrimary.proxy.port);
    const client = connect(context, url);
    const node = open(context, "dynamodb", { client });
    await node.ready();
    await Promise.all(Array.from({ length: 50 }, () => client.listTables({})));

    await toOldPrimary.proxy.turn({ kind: "drop", percent: 100 });
    proxy.leadTo(server.port);
    const inFlight = new AbortController();
    const ownCall = client.listTables({}, { abortSignal: inFlight.signal });
    assert.equal(await node.take("k"), "fail-open");

    // Only the application's own call keeps its socket. The SDK would repeat it if that had been closed.
    await eventually(() => assert.equal(toOldPrimary.proxy.connections, 1));
    inFlight.abort();
    await assert.rejects(ownCall, { name: "AbortError" });
    await node.ready();
  });

  test("the store turns on the time to live of its own table, and only asks for that of another", async (context) => {
    const front = await startDynamodbFront(server.url, context);
    await open(context, "dynamodb", { url: front.url, table: "created" }).ready();
    await eventually(() => assert.equal(front.timeToLive.get("created"), "expiresAt"));

    front.timeToLive.clear();
    const message = await open(context, "dynamodb", { url: front.url, table: "created" }).warns(
      STAY,
    );
    assert.match(message, /aws dynamodb update-time-to-live --table-name created/);
    assert.equal(front.timeToLive.size, 0);
  });

  test("a role that may not create the table gets the command", async (context) => {
    const front = await startDynamodbFront(server.url, context);
    front.refuse = (operation) =>
      operation === "CreateTable" ? "AccessDeniedException" : undefined;
    const node = open(context, "dynamodb", { url: front.url, table: "refused" });
    assert.match(
      await node.warns("TIDEGATE_STORE_UNAVAILABLE"),
      /aws dynamodb create-table --table-name refused/,
    );
  });

  test("a write that the AWS SDK repeats counts once, also if the repetition is throttled", async (context) => {
    context.onTestFinished(extendTimeouts());
    const front = await startDynamodbFront(server.url, context);
    const { proxy, url } = await startProxy(context, { ...server, ...front });
    const node = open(context, "dynamodb", { url });
    await node.ready();

    for (const [count, error] of [undefined, "ThrottlingException"].entries()) {
      let writes = 0;
      front.refuse = (operation) => {
        if (operation !== "PutItem") return undefined;
        writes += 1;
        // The first write goes on to the database, but its answer cannot return.
        if (writes === 1) proxy.disconnect();
        return writes === 2 ? error : undefined;
      };
      assert.partialDeepStrictEqual(await node.check("repeated"), {
        source: "store",
        remaining: LIMIT - count - 1,
      });
      assert.equal(writes, 2);
    }
  });

  test("a throttled key allows exactly its limit, and the store goes on deciding other keys", async (context) => {
    const front = await startDynamodbFront(server.url, context);
    let throttled = 0;
    front.refuse = throttleWrites(() => (throttled += 1));
    await open(context, "dynamodb", { url: front.url }).ready();

    const warnings: Warning[] = [];
    const openLimiter = (store: Store) =>
      createLimiter({
        store,
        policies: { api: { limits: [slidingLog({ limit: 2_000, window: "1h" })], timeout: "1s" } },
        telemetry: { onWarning: (warning) => warnings.push(warning) },
      });
    const limiters = [1, 2, 3].map(() =>
      openLimiter(project.createStore("dynamodb", { url: front.url })),
    );
    context.onTestFinished(
      async () => void (await Promise.all(limiters.map((limiter) => limiter.close()))),
    );

    let allowed = 0;
    async function checkUntilDenied(limiter: (typeof limiters)[number]): Promise<void> {
      for (;;) {
        const checks = ["other", ...Array(4).fill("hot")].map((key) =>
          limiter.check({ policy: "api", key }),
        );
        const [other, ...hot] = await Promise.all(checks);
        assert.ok(other!.allowed && other!.source === "store", other!.source);
        allowed += hot.filter((decision) => decision.allowed).length;
        if (hot.some((decision) => !decision.allowed && decision.source !== "overload")) return;
      }
    }
    await Promise.all(limiters.map(checkUntilDenied));

    assert.equal(allowed, 2_000);
    assert.ok(throttled > 0);
    assert.deepEqual(
      warnings.filter(({ code }) => code.startsWith("TIDEGATE_STORE")),
      [],
    );
  });
}

describe("the drivers of the built-in adapters", { tags: "release" }, () => {
  beforeAll(async () => {
    project = await createProject();
  });
  describe("mysql", () => testSql("mysql"));
  describe("mariadb", () => testSql("mariadb"));
  describe("mongodb", testMongodb);
  describe("dynamodb", testDynamodb);
});
