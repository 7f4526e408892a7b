// Starts a server for each adapter of docs/key-value.md on a free port, and sets it up as the page says.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { connect } from "node:net";
import { userInfo } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { userEnvironment } from "tidegate-test-support/packed";
import { type AdapterName, pageBlock } from "tidegate-test-support/page-adapters";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

export const DYNALITE = "dynalite@4.0.0";

export interface DatabaseServer {
  readonly child: ChildProcess;
  /** The environment variables through which the adapter finds this server. */
  readonly variables: Readonly<Record<string, string>>;
}

/** `folder` has the adapter as `database.mjs`, and is in a project with the drivers and dynalite. */
type StartServer = (folder: string, scope: Scope) => Promise<DatabaseServer>;

const run = promisify(execFile);
/** MySQL and Memcached run as root only if they are asked to. */
const AS_THIS_USER = `--user=${userInfo().username}`;

export const START_SERVER: Readonly<Record<AdapterName, StartServer>> = {
  async mysql(folder, scope) {
    const data = temporaryFolder("mysql");
    const options = ["--no-defaults", AS_THIS_USER, `--datadir=${data}`];
    await run("mysqld", [...options, "--initialize-insecure"]);

    const port = await freePort();
    const network = [
      `--port=${port}`,
      "--bind-address=127.0.0.1",
      "--socket=socket",
      "--mysqlx=OFF",
    ];
    // A busy disk must not look like an outage.
    const withoutSync = ["--innodb-flush-log-at-trx-commit=0", "--skip-log-bin"];
    const child = await serve(["mysqld", ...options, ...network, ...withoutSync], port, scope);

    const uri = `mysql://root@127.0.0.1:${port}`;
    const { createConnection } = requireIn(folder)("mysql2/promise");
    const connection = await createConnection({ uri, multipleStatements: true });
    await connection.query(`CREATE DATABASE shop; USE shop; ${pageBlock("mysql.sql")}`);
    await connection.end();
    return { child, variables: { DATABASE_URL: `${uri}/shop` } };
  },

  async mongodb(folder, scope) {
    const port = await freePort();
    const network = [`--port=${port}`, "--bind_ip=127.0.0.1", "--nounixsocket"];
    const data = [`--dbpath=${temporaryFolder("mongodb")}`, "--setParameter=ttlMonitorSleepSecs=1"];
    const child = await serve(["mongod", ...network, ...data], port, scope);

    const variables = { DATABASE_URL: `mongodb://127.0.0.1:${port}/shop` };
    await runBlock("mongodb-setup.mjs", folder, variables);
    return { child, variables };
  },

  async dynamodb(folder, scope) {
    const port = await freePort();
    const dynalite = requireIn(folder).resolve("dynalite/cli.js");
    const options = [`--port=${port}`, "--host=127.0.0.1", "--createTableMs=0"];
    const child = await serve([process.execPath, dynalite, ...options], port, scope);

    const variables = {
      AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
      AWS_REGION: "eu-west-1",
      AWS_ACCESS_KEY_ID: "test",
      AWS_SECRET_ACCESS_KEY: "test",
    };
    await runBlock("dynamodb-setup.mjs", folder, variables);
    return { child, variables };
  },

  async memcached(_folder, scope) {
    const port = await freePort();
    const options = [AS_THIS_USER, `--port=${port}`, "--listen=127.0.0.1"];
    const child = await serve(["memcached", ...options], port, scope);
    return { child, variables: { MEMCACHED_SERVER: `127.0.0.1:${port}` } };
  },
};

/** Runs a program of the page beside the adapter, and returns its output. */
export async function runBlock(
  file: string,
  folder: string,
  variables: DatabaseServer["variables"],
): Promise<string> {
  writeFileSync(join(folder, file), pageBlock(file));
  const env = { ...userEnvironment, ...variables };
  const { stdout } = await run(process.execPath, [file], { cwd: folder, env });
  return stdout;
}

/** Kills a process at the end of the scope, or when this process exits. That also works if a test has frozen it. */
export function killAfter(scope: Scope, child: ChildProcess): void {
  const kill = () => child.kill("SIGKILL");
  const exited = once(child, "exit");
  process.on("exit", kill);
  scope.onTestFinished(async () => {
    process.off("exit", kill);
    kill();
    await exited;
  });
}

/** Runs a command, and waits until it listens on `port`. */
async function serve([program, ...args]: [string, ...string[]], port: number, scope: Scope) {
  const child = spawn(program, args, { env: userEnvironment, stdio: "ignore" });
  await once(child, "spawn");
  killAfter(scope, child);

  await eventually(async () => {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    socket.destroy();
  });
  return child;
}

const requireIn = (folder: string) => createRequire(join(folder, "database.mjs"));
