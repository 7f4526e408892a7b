// Starts a real PostgreSQL, its standby or a pooler in front of it, on a free port. The programs must be on the PATH.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import pg from "pg";
import { eventually } from "./eventually.ts";
import { freePort } from "./free-port.ts";

export interface PostgresServer {
  readonly url: string;
  readonly port: number;
  /** Runs SQL as the superuser, on a connection of its own. */
  query(sql: string): Promise<Record<string, unknown>[]>;
  /** Sends a signal to the server and all its processes. */
  signal(name: "SIGSTOP" | "SIGCONT" | "SIGKILL"): void;
  /** Ends the server as in a crash. `start` recovers its data. */
  crash(): Promise<void>;
  /** Like `crash`, by kill -9 of all its processes. */
  kill(): Promise<void>;
  start(): Promise<void>;
  stop(): Promise<void>;
}

const NOBODY = 65_534;
/** PostgreSQL refuses to run as root, so root starts all programs as the user "nobody". */
const USER = process.getuid!() === 0 ? { uid: NOBODY, gid: NOBODY, cwd: tmpdir() } : {};

/** Creates a folder in which that user may write too. */
function createFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "tidegate-postgres-"));
  chmodSync(folder, 0o777);
  return folder;
}

/** @param settings such as "fsync=off". */
export async function startPostgres(settings: readonly string[] = []): Promise<PostgresServer> {
  const folder = createFolder();
  const data = ["-D", join(folder, "data")];
  const options = "--no-sync --auth trust --username postgres --encoding UTF8 --locale C";
  await promisify(execFile)("initdb", [...data, ...options.split(" ")], USER);
  return serveData(folder, settings);
}

/** Starts a streaming replica of a server. */
export async function startStandby(
  primary: PostgresServer,
  settings: readonly string[] = [],
): Promise<PostgresServer> {
  const folder = createFolder();
  const copy = ["--dbname", primary.url, "-D", join(folder, "data")];
  const options = ["--no-sync", "--checkpoint=fast", "--write-recovery-conf"];
  await promisify(execFile)("pg_basebackup", [...copy, ...options], USER);
  return serveData(folder, settings);
}

async function serveData(folder: string, settings: readonly string[]): Promise<PostgresServer> {
  const port = await freePort();
  const data = ["-D", join(folder, "data")];
  const allSettings = [
    `port=${port}`,
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    ...settings,
  ];
  const flags = allSettings.flatMap((setting) => ["-c", setting]);
  return serve("postgres", [...data, ...flags], { folder, port });
}

/** Starts a PgBouncer that passes each transaction to any of three connections. */
export async function startPgBouncer(server: PostgresServer): Promise<PostgresServer> {
  const folder = createFolder();
  const port = await freePort();
  const file = join(folder, "pgbouncer.ini");
  const lines = [
    "[databases]",
    `postgres = host=127.0.0.1 port=${server.port} user=postgres`,
    "[pgbouncer]",
    "listen_addr = 127.0.0.1",
    `listen_port = ${port}`,
    "unix_socket_dir =",
    "auth_type = any",
    "pool_mode = transaction",
    "default_pool_size = 3",
    "server_round_robin = 1",
  ];
  writeFileSync(file, lines.join("\n"));
  return serve("pgbouncer", [file], { folder, port });
}

/**
 * Starts a Pgpool-II that sends as many statements as it can to the standby.
 * @param settings lines of pgpool.conf.
 */
export async function startPgpool(
  primary: PostgresServer,
  standby: PostgresServer,
  settings: readonly string[],
): Promise<PostgresServer> {
  const folder = createFolder();
  const port = await freePort();
  const file = join(folder, "pgpool.conf");
  const folderSettings = ["socket_dir", "pcp_socket_dir", "logdir", "memqcache_oiddir"];
  const lines = [
    "backend_clustering_mode = 'streaming_replication'",
    "listen_addresses = '127.0.0.1'",
    `port = ${port}`,
    "pcp_listen_addresses = ''",
    `pid_file_name = '${join(folder, "pgpool.pid")}'`,
    ...folderSettings.map((name) => `${name} = '${folder}'`),
    "num_init_children = 4",
    "sr_check_user = 'postgres'",
    "load_balance_mode = on",
    "backend_hostname0 = '127.0.0.1'",
    `backend_port0 = ${primary.port}`,
    "backend_weight0 = 0",
    "backend_hostname1 = '127.0.0.1'",
    `backend_port1 = ${standby.port}`,
    "backend_weight1 = 1",
    ...settings,
  ];
  writeFileSync(file, `${lines.join("\n")}\n`);

  return serve("pgpool", ["--dont-detach", "--config-file", file], { folder, port });
}

/** Each process of PostgreSQL has a process group of its own, so each needs its own signal. */
function signalWithChildren(parent: ChildProcess, name: NodeJS.Signals): void {
  // A stopped server starts no further process, and keeps its list of children.
  parent.kill("SIGSTOP");
  const children = readFileSync(`/proc/${parent.pid}/task/${parent.pid}/children`, "utf8");

  for (const pid of children.match(/\d+/g) ?? []) {
    try {
      process.kill(Number(pid), name);
    } catch (error) {
      // The backend of a closed connection may have ended since.
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
  }
  parent.kill(name);
}

/** Runs a program that speaks PostgreSQL's protocol, and waits until it answers a query. */
async function serve(program: string, args: string[], place: { folder: string; port: number }) {
  const url = `postgres://postgres@127.0.0.1:${place.port}/postgres`;
  let child: ChildProcess;
  // SIGQUIT is PostgreSQL's immediate shutdown. A server that a test has frozen must resume to act on it.
  const quit = () => {
    server.signal("SIGCONT");
    child.kill("SIGQUIT");
  };
  const launch = () => {
    child = spawn(program, args, { ...USER, stdio: "ignore" });
    return once(child, "spawn");
  };
  const isRunning = () => child.exitCode === null && child.signalCode === null;

  const server: PostgresServer = {
    url,
    port: place.port,
    async query(sql) {
      const client = new pg.Client(url).on("error", () => {});
      await client.connect();
      const results = await client.query(sql).finally(() => client.end());
      // Several statements give an array of results.
      return [results].flat().at(-1)!.rows;
    },
    signal(name) {
      if (isRunning()) signalWithChildren(child, name);
    },
    async kill() {
      process.off("exit", quit);
      server.signal("SIGKILL");
      await once(child, "exit");
    },
    async crash() {
      process.off("exit", quit);
      if (!isRunning()) return;
      quit();
      await once(child, "exit");
    },
    async start() {
      await launch();
      process.on("exit", quit);
      await eventually(async () => {
        // PostgreSQL exits if a killed process has not yet released the shared memory.
        if (!isRunning()) await launch();
        await server.query("SELECT 1");
      });
    },
    async stop() {
      await server.crash();
      // On a busy disk, deleting a thousand files at once would stall the tests that run beside this one.
      await rm(place.folder, { recursive: true });
    },
  };

  await server.start();
  return server;
}

/** Returns a pool that outlasts the loss of its connections, as that of an application must. */
export function createPool(connectionString: string, options: pg.PoolConfig = {}): pg.Pool {
  return new pg.Pool({ connectionString, ...options }).on("error", () => {});
}
