// Starts an empty server for each built-in adapter, on a free port of the loopback.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { devNull, userInfo } from "node:os";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { userEnvironment } from "tidegate-test-support/packed";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

/** With these, the AWS SDK looks for a region or credentials in no other place. */
export const AWS_VARIABLES = {
  AWS_REGION: "eu-west-1",
  AWS_ACCESS_KEY_ID: "test",
  AWS_SECRET_ACCESS_KEY: "test",
  AWS_PROFILE: "",
  AWS_CONFIG_FILE: devNull,
  AWS_SHARED_CREDENTIALS_FILE: devNull,
  AWS_EC2_METADATA_DISABLED: "true",
};

export interface DatabaseServer {
  readonly child: ChildProcess;
  readonly port: number;
  /** Leads to the database "shop", if the server has databases. */
  readonly url: string;
  crash(): Promise<void>;
  /** Starts it again after a crash, with the same port and files. */
  start(): Promise<void>;
}

/** @param require loads the drivers and dynalite. */
type StartServer = (
  require: NodeJS.Require,
  scope: Scope,
  options?: string[],
) => Promise<DatabaseServer>;

const run = promisify(execFile);
/** MySQL and Memcached run as root only if they are asked to. */
const AS_THIS_USER = `--user=${userInfo().username}`;
/** A busy disk must not look like an outage. */
const WITHOUT_SYNC = ["--innodb-flush-log-at-trx-commit=2", "--skip-log-bin"];

export const START_SERVER = {
  async mysql(require, scope) {
    const options = ["--no-defaults", AS_THIS_USER, `--datadir=${temporaryFolder("mysql")}`];
    await run("mysqld", [...options, "--initialize-insecure"]);
    return serveSql(["mysqld", ...options, "--mysqlx=OFF"], require, scope);
  },

  // Under these settings of isolation, MariaDB has an error of its own for a conflict.
  mariadb(require, scope) {
    const options = ["--no-defaults", AS_THIS_USER, `--datadir=${temporaryFolder("mariadb")}`];
    const isolation = ["--transaction-isolation=SERIALIZABLE", "--innodb-snapshot-isolation=ON"];
    return serveSql(["mariadbd", ...options, ...isolation, "--skip-grant-tables"], require, scope);
  },

  async mongodb(_require, scope, options = []) {
    const port = await freePort();
    const network = [`--port=${port}`, "--bind_ip=127.0.0.1", "--nounixsocket"];
    const data = [`--dbpath=${temporaryFolder("mongodb")}`, "--setParameter=ttlMonitorSleepSecs=1"];
    return serve(
      ["mongod", ...network, ...data, ...options],
      `mongodb://127.0.0.1:${port}/shop`,
      scope,
    );
  },

  async dynamodb(require, scope) {
    Object.assign(process.env, AWS_VARIABLES);
    const port = await freePort();
    const options = [`--port=${port}`, "--host=127.0.0.1", "--createTableMs=0"];
    const dynalite = require.resolve("dynalite/cli.js");
    return serve([process.execPath, dynalite, ...options], `http://127.0.0.1:${port}`, scope);
  },

  async memcached(_require, scope, options = []) {
    const port = await freePort();
    const network = [`--port=${port}`, "--listen=127.0.0.1"];
    return serve(
      ["memcached", AS_THIS_USER, ...network, ...options],
      `memcached://127.0.0.1:${port}`,
      scope,
    );
  },
} satisfies Record<string, StartServer>;

export type ServerName = keyof typeof START_SERVER;

/** Runs statements as the user of `uri`, and returns the result. */
export async function runSql(require: NodeJS.Require, uri: string, sql: string) {
  const connection = await require("mysql2/promise").createConnection({
    uri,
    multipleStatements: true,
  });
  try {
    const [result] = await connection.query(sql);
    return result;
  } finally {
    await connection.end();
  }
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

type Command = [program: string, ...args: string[]];

async function serveSql(command: Command, require: NodeJS.Require, scope: Scope) {
  const port = await freePort();
  const network = [
    `--port=${port}`,
    "--bind-address=127.0.0.1",
    "--socket=socket",
    "--max-connections=3000",
  ];
  const root = `mysql://root@127.0.0.1:${port}`;

  const server = await serve([...command, ...network, ...WITHOUT_SYNC], `${root}/shop`, scope);
  await runSql(require, root, "CREATE DATABASE shop");
  return server;
}

/** Runs a command, and waits until it listens on the port of `url`. */
async function serve(
  [program, ...args]: Command,
  url: string,
  scope: Scope,
): Promise<DatabaseServer> {
  const port = Number(new URL(url).port);
  let child: ChildProcess;

  async function start(): Promise<void> {
    child = spawn(program, args, { env: userEnvironment, stdio: "ignore" });
    await once(child, "spawn");
    killAfter(scope, child);

    await eventually(async () => {
      const socket = connect(port, "127.0.0.1");
      await once(socket, "connect");
      socket.destroy();
    });
  }

  await start();
  return {
    get child() {
      return child;
    },
    port,
    url,
    start,
    async crash() {
      child.kill("SIGKILL");
      await once(child, "exit");
    },
  };
}
