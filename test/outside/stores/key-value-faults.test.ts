// Runs the faults of test/behaviour/store-faults on the built-in adapters of the packed library. A text in place of a
// function is the cell in docs/store-faults.md for a fault whose rule does not apply. The tests of a database share one
// server. Each has a table and a user of its own, and connects through a fault proxy.

import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { beforeAll, describe } from "vitest";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { toDatabaseKey } from "../../../packages/tidegate/src/stores/key-value/stored-value.ts";
import { NETWORK_CAUSES, startNetwork } from "../../behaviour/store-faults/network.ts";
import { PASSWORD } from "../../behaviour/store-faults/scene.ts";
import { type Causes, faultSuite } from "../../behaviour/store-faults/suite.ts";
import { startDynamodbFront } from "./key-value-dynamodb-front.ts";
import {
  createProject,
  type EntryPoint,
  type Project,
  type StoreOptions,
} from "./key-value-project.ts";
import { type DatabaseServer, runSql, START_SERVER } from "./key-value-servers.ts";

const DRIVER = "the driver's job";
const NO_WARNING = "**no warning**";
const NO_ANSWER = /no answer/;

let project: Project;
let sites = 0;
/** Returns a new name for a database, a table or a user. */
const nextName = () => `site${++sites}`;

/** @param optionsAt returns the options of a store that connects to this address. */
async function startSite(
  scope: Scope,
  entryPoint: EntryPoint,
  port: number,
  optionsAt: (address: string) => StoreOptions,
) {
  const network = await startNetwork(scope, port);
  return {
    ...network,
    createStore: () => project.createStore(entryPoint, optionsAt(network.address())),
    /** Rewrites the value that has the count of the key "k". */
    async rewrite(edit: (value: string) => string) {
      const adapter = project.openAdapter(entryPoint, optionsAt(`127.0.0.1:${port}`));
      const key = toDatabaseKey("k:api:k");
      const expected = (await adapter.get(key))!;
      await adapter.compareAndSet(key, { expected, value: edit(expected.value), ttlSeconds: 600 });
      await adapter.expiry?.finish();
      await adapter.close();
    },
  };
}

type Site = Awaited<ReturnType<typeof startSite>>;

const COMMON_CAUSES = {
  ...NETWORK_CAUSES,
  // Other tests use the server meanwhile, so only the proxy stops answering. key-value.test.ts freezes each server.
  async frozen({ proxy, heal }) {
    await proxy.turn({ kind: "delay", ms: 4_000 });
    return { reason: NO_ANSWER, repair: heal };
  },
  idleClosed:
    ({ proxy }) =>
    async () => {
      proxy.disconnect();
      await new Promise<void>((resolve) => systemTimer.after(50, resolve));
    },
  paused: "**a write fails**",
  // As for keyValueStore, the database is near. key-gates.slow.test.ts has distant ones, in virtual time.
  withinLimit: ({ bypass }) => bypass(),
  locked: "see keyValueStore",
  stuck: "no locks",
  emptied: NO_WARNING,
  snapshot: NO_WARNING,
  volatile: NO_WARNING,
  evicts: "never evicts",
  otherVersion: ({ rewrite }) => rewrite((value) => `99${value}`),
  damaged: ({ rewrite }) => rewrite((value) => value.slice(0, 30)),
  reopened: "they share one pool",
} satisfies Partial<Causes<Site>>;

describe("the faults of the built-in adapters", { tags: "release" }, () => {
  beforeAll(async () => {
    project = await createProject();
  });
  describe("mysql", testMysql);
  describe("mongodb", testMongodb);
  describe("dynamodb", testDynamodb);
  describe("memcached", testMemcached);
});

function testMysql(): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  const query = (sql: string) => runSql(project.require, server.url, sql);
  /** Other tests use the first server while this one is demoted. */
  let former: DatabaseServer;
  beforeAll(async () => {
    server = await START_SERVER.mysql(project.require, scope);
    former = await START_SERVER.mysql(project.require, scope);
  });

  const setUpSite = (name: string) =>
    `CREATE DATABASE ${name}; ${project.mysqlSchema(`${name}.tidegate_counts`)}
      CREATE USER ${name} IDENTIFIED BY '${PASSWORD}';
      GRANT SELECT, INSERT, UPDATE, DELETE ON ${name}.* TO ${name}`;

  async function start(context: Scope) {
    const name = nextName();
    await query(setUpSite(name));
    const optionsAt = (address: string) => ({
      url: `mysql://${name}:${PASSWORD}@${address}/${name}`,
    });
    return { ...(await startSite(context, "mysql", server.port, optionsAt)), name };
  }

  faultSuite("MySQL", start, {
    ...COMMON_CAUSES,
    async password({ name }) {
      await query(`ALTER USER ${name} IDENTIFIED BY 'another'`);
      const repair = () => query(`ALTER USER ${name} IDENTIFIED BY '${PASSWORD}'`);
      return { reason: /Access denied.*check .* password/, repair };
    },
    async permission({ name }) {
      await query(`REVOKE SELECT, INSERT ON ${name}.* FROM ${name}`);
      // A session keeps its permissions on a database, but not those on a table.
      const repair = () => query(`GRANT SELECT, INSERT ON ${name}.tidegate_counts TO ${name}`);
      return { reason: /GRANT SELECT, INSERT, UPDATE, DELETE/, repair };
    },
    async readOnly() {
      await query("SET GLOBAL read_only = ON");
      return { reason: /read-only.*primary/, repair: () => query("SET GLOBAL read_only = OFF") };
    },
    async full({ name }) {
      const trigger = (
        event: string,
      ) => `CREATE TRIGGER ${name}.full_${event} BEFORE ${event} ON ${name}.tidegate_counts
        FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1114, MESSAGE_TEXT = 'The table is full'`;
      await query(`${trigger("INSERT")}; ${trigger("UPDATE")}`);
      const repair = () =>
        query(`DROP TRIGGER ${name}.full_INSERT; DROP TRIGGER ${name}.full_UPDATE`);
      return { reason: /is full/, repair };
    },
    async restart() {
      await server.crash();
      return { reason: /connection|ECONNRESET/i, repair: server.start };
    },
    async demoted({ name, proxy }) {
      await runSql(project.require, former.url, `${setUpSite(name)}; SET GLOBAL read_only = ON`);
      proxy.leadTo(former.port);
      proxy.disconnect();
      return { reason: /read-only.*primary/, repair: () => proxy.leadTo(server.port) };
    },
    stuck: "**a timeout, which names no transaction**",
  });
}

function testMongodb(): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  async function command(database: string, fields: object, login = "root:root@") {
    const client = new (project.require("mongodb").MongoClient)(
      `mongodb://${login}127.0.0.1:${server.port}`,
    );
    await client
      .db(database)
      .command(fields)
      .finally(() => client.close());
  }
  beforeAll(async () => {
    server = await START_SERVER.mongodb(project.require, scope, [
      "--auth",
      "--setParameter=enableTestCommands=1",
    ]);
    await command("admin", { createUser: "root", pwd: "root", roles: ["root"] }, "");
  });

  async function start(context: Scope) {
    const name = nextName();
    await command(name, { createUser: name, pwd: PASSWORD, roles: ["readWrite"] });
    const optionsAt = (address: string) => ({
      url: `mongodb://${name}:${PASSWORD}@${address}/${name}`,
    });
    const updateUser = (fields: object) => command(name, { updateUser: name, ...fields });
    return { ...(await startSite(context, "mongodb", server.port, optionsAt)), updateUser };
  }

  async function refuse({ proxy, heal }: Site) {
    await proxy.turn({ kind: "refuse" });
    return { reason: /ECONNREFUSED.*check .* url/, repair: heal };
  }

  faultSuite("MongoDB", start, {
    ...COMMON_CAUSES,
    down: refuse,
    frozenProcess: refuse,
    // The driver's heartbeat times out at about the moment when the circuit opens, so either may give the reason.
    frozen: async (site) => ({
      ...(await COMMON_CAUSES.frozen(site)),
      reason: /no answer|timed out|monitor timeout/,
    }),
    async password({ updateUser }) {
      await updateUser({ pwd: "another" });
      return { reason: /Authentication failed/, repair: () => updateUser({ pwd: PASSWORD }) };
    },
    async permission({ updateUser }) {
      await updateUser({ roles: ["read"] });
      return { reason: /not authorized/, repair: () => updateUser({ roles: ["readWrite"] }) };
    },
    readOnly: DRIVER,
    async full() {
      const OUT_OF_DISK_SPACE = 14_031;
      const data = { failCommands: ["update"], errorCode: OUT_OF_DISK_SPACE };
      const fail = (mode: string) =>
        command("admin", { configureFailPoint: "failCommand", mode, data });
      await fail("alwaysOn");
      return { reason: /failCommand/, repair: () => fail("off") };
    },
    async restart() {
      // Without a replica set, a write does not wait for the journal.
      await command("admin", { fsync: 1 });
      await server.crash();
      return { reason: /connection|no answer|ECONNRESET/i, repair: server.start };
    },
    demoted: DRIVER,
    busyStart: DRIVER,
    idle: "the driver's heartbeats continue",
  });
}

function testDynamodb(): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  beforeAll(async () => {
    server = await START_SERVER.dynamodb(project.require, scope);
  });

  async function start(context: Scope) {
    const table = nextName();
    const adapter = project.openAdapter("dynamodb", { url: server.url, table });
    await adapter.get("creates-the-table").finally(() => adapter.close());

    const optionsAt = (address: string) => ({ url: `http://${address}`, table });
    return { ...(await startSite(context, "dynamodb", server.port, optionsAt)), context };
  }

  const failing =
    (error: string, operations: RegExp) =>
    async ({ proxy, context }: Awaited<ReturnType<typeof start>>) => {
      const front = await startDynamodbFront(server.url, context);
      proxy.leadTo(front.port);
      front.refuse = (operation) => (operations.test(operation) ? error : undefined);
      return { reason: new RegExp(error), repair: () => Object.assign(front, { refuse() {} }) };
    };

  faultSuite("DynamoDB", start, {
    ...COMMON_CAUSES,
    password: failing("UnrecognizedClientException", /./),
    permission: failing("AccessDeniedException", /PutItem/),
    readOnly: "never read-only",
    full: "never full",
    // dynalite keeps its tables in memory, so only the proxy goes away.
    restart: COMMON_CAUSES.down,
    demoted: "no replicas",
    busyStart: DRIVER,
    paused: NETWORK_CAUSES.paused,
    lostAnswer: "the SDK sends it again, and it counts once",
    volatile: "no such setting",
  });
}

function testMemcached(): void {
  async function start(context: Scope) {
    const { port } = await START_SERVER.memcached(project.require, context);
    return startSite(context, "memcached", port, (address) => ({ url: `memcached://${address}` }));
  }

  faultSuite("Memcached", start, {
    ...COMMON_CAUSES,
    password: "no password",
    permission: "no permissions",
    readOnly: "never read-only",
    full: "**it evicts counts**",
    restart: "**it loses all counts**",
    demoted: "no replicas",
    evicts: NO_WARNING,
    reopened: NETWORK_CAUSES.reopened,
  });
}
