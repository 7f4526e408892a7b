// The faults of a real PostgreSQL. `faultSuite` puts a store through each fault, and compares what it does with its
// column in docs/store-faults.md. This file supplies the causes. An outage returns the `reason` that the limiter must
// report and a `repair`. A text in place of a function is the table's cell for a fault that cannot be caused. The store
// logs in as the role `app`, through a fault proxy.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { statSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import pg from "pg";
import { createLimiter, fixedWindow } from "tidegate";
import { postgresSchema, postgresStore } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { type PostgresServer, startPostgres } from "tidegate-test-support/postgres-server";
import { type TestContext, test } from "vitest";
import { NETWORK_CAUSES, startNetwork } from "../../behaviour/store-faults/network.ts";
import { PASSWORD } from "../../behaviour/store-faults/scene.ts";
import { faultSuite } from "../../behaviour/store-faults/suite.ts";

/** Starts a server behind a fault proxy. `startServer` starts one more, for a failover. */
async function startBehindProxy(context: TestContext) {
  async function startServer() {
    const server = await startPostgres();
    context.onTestFinished(() => server.stop());
    await server.query(`CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app;
      SET ROLE app; ${postgresSchema()}`);
    return server;
  }
  const server = await startServer();
  const network = await startNetwork(context, server.port, /COMMIT \/\* tidegate/);
  const url = () => `postgres://app:${PASSWORD}@${network.address()}/postgres`;
  return {
    ...network,
    server,
    query: server.query,
    url,
    startServer,
    createStore: () => postgresStore({ url: url() }),
  };
}

/** Restarts a server as a standby. */
async function demote(server: PostgresServer): Promise<void> {
  const [row] = await server.query("SHOW data_directory");
  await server.crash();
  writeFileSync(`${row!.data_directory}/standby.signal`, "", { mode: 0o666 });
  await server.start();
}

/** Replaces the data of `standby` by a base backup of `primary`, from which it receives nothing more. */
async function restartAsCopyOf(primary: PostgresServer, standby: PostgresServer): Promise<void> {
  const [row] = await standby.query("SHOW data_directory");
  const directory = `${row!.data_directory}`;
  const { uid, gid } = statSync(directory);
  await standby.crash();
  await rm(directory, { recursive: true });

  // The files must belong to the user that runs the server.
  const args = ["--dbname", primary.url, "--pgdata", directory, "--checkpoint=fast", "--no-sync"];
  await promisify(execFile)("pg_basebackup", args, { uid, gid, cwd: tmpdir() });
  writeFileSync(`${directory}/standby.signal`, "");
  await standby.start();
}

faultSuite("PostgreSQL", startBehindProxy, {
  ...NETWORK_CAUSES,
  async password({ query, url }) {
    const [row] = await query("ALTER ROLE app PASSWORD 'another'; SHOW hba_file");
    writeFileSync(`${row!.hba_file}`, "host all app all scram-sha-256\nhost all all all trust\n");
    await query("SELECT pg_reload_conf()");
    // The reload takes a moment. Wait until the old password fails.
    await eventually(() => {
      const client = new pg.Client(url());
      return assert.rejects(client.connect().finally(() => client.end()));
    });
    return {
      reason: /password authentication failed.*check .* password/,
      repair: () => query(`ALTER ROLE app PASSWORD '${PASSWORD}'`),
    };
  },

  async permission({ query }) {
    await query("REVOKE UPDATE ON tidegate.counts FROM app");
    return {
      reason: /GRANT SELECT, INSERT, UPDATE, DELETE/,
      repair: () => query("GRANT UPDATE ON tidegate.counts TO app"),
    };
  },

  async readOnly({ server, query }) {
    await demote(server);
    return { reason: /read-only|recovery/, repair: () => query("SELECT pg_promote()") };
  },

  // A small file system would need a mount, so a trigger raises the error of a full disk.
  async full({ query }) {
    await query(`CREATE FUNCTION no_room() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
      CREATE TRIGGER no_room BEFORE INSERT OR UPDATE ON tidegate.counts FOR EACH ROW EXECUTE FUNCTION no_room()`);
    return { reason: /disk_full/, repair: () => query("DROP FUNCTION no_room CASCADE") };
  },

  async restart({ server }) {
    await server.crash();
    return { reason: /connection|ECONNRESET/i, repair: server.start };
  },

  frozen({ server }) {
    server.signal("SIGSTOP");
    return { reason: /answer|connection/i, repair: () => server.signal("SIGCONT") };
  },

  async demoted({ server, proxy, startServer }) {
    await demote(server);
    return {
      reason: /read-only|recovery/,
      repair: async () => proxy.leadTo((await startServer()).port),
    };
  },

  idleClosed:
    ({ query }) =>
    () =>
      query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'"),
  locked: "the server queues writers, so each gets a turn",
  async stuck({ server }) {
    const holder = new pg.Client(server.url).on("error", () => {});
    await holder.connect();
    await holder.query("BEGIN; SELECT FROM tidegate.counts WHERE name = 'k:api:k' FOR UPDATE");
    return () => holder.end();
  },

  emptied:
    ({ query }) =>
    () =>
      query("DROP TABLE tidegate.counts"),
  // A standby that has received nothing since its base backup is promoted, and takes the address.
  async snapshot({ server, startServer, proxy }) {
    const standby = await startServer();
    await restartAsCopyOf(server, standby);
    return async () => {
      await server.crash();
      await standby.query("SELECT pg_promote()");
      proxy.leadTo(standby.port);
    };
  },

  async volatile({ query }) {
    await query("ALTER TABLE tidegate.counts SET UNLOGGED");
    return /SET LOGGED/;
  },

  evicts: "never evicts",
  // The state of the key k gets a format version, 99, that the store does not know.
  otherVersion: ({ query }) =>
    query("UPDATE tidegate.counts SET state = '[99,[],[]]' WHERE name = 'k:api:k'"),
  damaged: ({ query }) =>
    query("UPDATE tidegate.counts SET state = 'damaged' WHERE name = 'k:api:k'"),
});

test("PostgreSQL: the default timeout is 250 ms", async (context) => {
  const timeouts: number[] = [];
  const limiter = createLimiter({
    store: postgresStore({ url: "postgres://app@127.0.0.1:1/app" }),
    policies: { api: { limits: [fixedWindow({ limit: 100, window: "1h" })] } },
    telemetry: { onCircuitChange: ({ timeoutMs }) => timeouts.push(timeoutMs), onWarning() {} },
  });
  context.onTestFinished(() => limiter.close());

  await eventually(async () => {
    await limiter.check({ policy: "api", key: "k" });
    assert.equal(timeouts[0], 250);
  });
});
