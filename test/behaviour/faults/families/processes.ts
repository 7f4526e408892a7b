// Redis processes that are killed, restart, hang, load their data, or are not running yet.

import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { Fault, Scene } from "../fault.ts";
import type { Connection } from "../orders.ts";

const onPort = (port: number): Connection => ({ kind: "url", url: `redis://127.0.0.1:${port}` });

/** Kills the server without a shutdown, and restarts it on the same port. */
async function killed(args: readonly string[] = []): Promise<Scene> {
  let server = await startRedis({ args });
  const { port } = server;
  return {
    connection: onPort(port),
    begin: () => server.stop(),
    async end() {
      server = await startRedis({ args, port });
    },
    stop: () => server.stop(),
  };
}

/** Like `killed`, but the data survives in a directory. The machine keeps running, so no fsync is needed. */
async function killedWithData(): Promise<Scene> {
  const directory = temporaryFolder("faults");
  return await killed(["--dir", directory, "--appendonly", "yes", "--appendfsync", "no"]);
}

/** A server that hangs (SIGSTOP). `reach` chooses the connection to it. */
async function frozen(reach: (port: number) => Connection): Promise<Scene> {
  const server = await startRedis();
  return {
    connection: reach(server.port),
    begin: async () => void process.kill(server.pid, "SIGSTOP"),
    end: async () => void process.kill(server.pid, "SIGCONT"),
    stop: () => server.stop(),
  };
}

async function absent(): Promise<Scene> {
  const port = await freePort();
  let server: RedisServer | undefined;
  return {
    connection: onPort(port),
    begin: async () => {},
    async end() {
      server = await startRedis({ port });
    },
    stop: async () => server?.stop(),
  };
}

/** Number of keys to load, and the time for each. Meanwhile the server responds with LOADING. */
const LOADED_KEYS = 4_000;
const LOAD_US = 1_000;

/** A server that restarts and loads its data for seconds. */
async function loading(): Promise<Scene> {
  const directory = temporaryFolder("faults");
  const args = ["--dir", directory];
  let server = await startRedis({ args });
  const { port } = server;
  let restarted: Promise<RedisServer> | undefined;
  return {
    connection: onPort(port),
    async begin() {
      const keys = Array.from({ length: LOADED_KEYS }, (_, index) => `filler:${index}`);
      await Promise.all(keys.map((key) => server.client.set(key, "x")));
      // Save everything up to the last moment.
      await server.client.call("SHUTDOWN", "SAVE").catch(() => {});
      await server.stop();
      const slow = ["--key-load-delay", String(LOAD_US), "--loading-process-events-interval-bytes"];
      restarted = startRedis({ args: [...args, ...slow, "1024"], port });
    },
    async end() {
      server = await restarted!;
    },
    async stop() {
      await (await restarted)?.stop();
      await server.stop();
    },
  };
}

export const PROCESS_FAULTS: readonly Fault[] = [
  {
    name: "killed-empty",
    title: "Redis killed (kill −9), back empty",
    leaves: "down",
    losses: 1,
    open: () => killed(),
  },
  {
    name: "killed-with-data",
    title: "Redis killed (kill −9), back with its data",
    leaves: "down",
    open: killedWithData,
  },
  {
    name: "frozen",
    title: "Redis hangs (SIGSTOP, SIGCONT)",
    leaves: "down",
    open: () => frozen(onPort),
  },
  {
    name: "frozen-ioredis",
    title: "Redis hangs, an application's client of ioredis",
    leaves: "down",
    open: () => frozen((port) => ({ kind: "ioredis", port })),
  },
  {
    name: "frozen-redis",
    title: "Redis hangs, an application's client of redis",
    leaves: "down",
    open: () => frozen((port) => ({ kind: "redis", port })),
  },
  {
    name: "refused-at-start",
    title: "Connection refused at the start",
    leaves: "down",
    fromTheStart: true,
    open: absent,
  },
  {
    name: "loading",
    title: "Redis loads its data (LOADING)",
    leaves: "down",
    open: loading,
  },
];
