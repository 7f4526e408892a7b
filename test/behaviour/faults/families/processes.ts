// Redis processes that are killed, restart, hang, load their data, or are not running yet.
//
// A fault opens a scene: servers, with a begin() that causes the fault and an end() that repairs it. `leaves` says how
// many decisions the store still makes meanwhile: "all", "some", or none ("down"). `losses` says how often its counts
// may be lost.

import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { Fault, Scene } from "../fault.ts";
import type { Connection } from "../orders.ts";

const onPort = (port: number): Connection => ({ kind: "url", url: `redis://127.0.0.1:${port}` });

/** Kills the server without a shutdown, and restarts it on the same port. */
async function openKilled(args: readonly string[] = []): Promise<Scene> {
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

/** Like `openKilled`, but the data survives in a directory. The machine keeps running, so no fsync is needed. */
async function openKilledWithData(): Promise<Scene> {
  const directory = temporaryFolder("faults");
  return await openKilled(["--dir", directory, "--appendonly", "yes", "--appendfsync", "no"]);
}

/** A server that hangs (SIGSTOP). `connectionTo` chooses the kind of client that the nodes use. */
async function openFrozen(connectionTo: (port: number) => Connection): Promise<Scene> {
  const server = await startRedis();
  return {
    connection: connectionTo(server.port),
    async begin() {
      process.kill(server.pid, "SIGSTOP");
    },
    async end() {
      process.kill(server.pid, "SIGCONT");
    },
    stop: () => server.stop(),
  };
}

/** A port on which the server starts only when the fault ends. */
async function openAbsent(): Promise<Scene> {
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

/** Adds the keys that make the next start slow, and stops the server with all of its data saved. */
async function fillAndShutDown(server: RedisServer): Promise<void> {
  const keys = Array.from({ length: LOADED_KEYS }, (_, index) => `filler:${index}`);
  await Promise.all(keys.map((key) => server.client.set(key, "x")));

  // The server exits without a reply, so the call rejects.
  await server.client.call("SHUTDOWN", "SAVE").catch(() => {});
  await server.stop();
}

/** A server that restarts and loads its data for four seconds. */
async function openLoading(): Promise<Scene> {
  const directory = temporaryFolder("faults");
  const args = ["--dir", directory];
  let server = await startRedis({ args });
  const { port } = server;
  let restarted: Promise<RedisServer> | undefined;
  return {
    connection: onPort(port),
    async begin() {
      await fillAndShutDown(server);

      const slowLoad = ["--key-load-delay", String(LOAD_US)];
      const replyWhileLoading = ["--loading-process-events-interval-bytes", "1024"];
      // Not awaited: the load is the fault, and end() waits for it.
      restarted = startRedis({ args: [...args, ...slowLoad, ...replyWhileLoading], port });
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
    open: () => openKilled(),
  },
  {
    name: "killed-with-data",
    title: "Redis killed (kill −9), back with its data",
    leaves: "down",
    open: openKilledWithData,
  },
  {
    name: "frozen",
    title: "Redis hangs (SIGSTOP, SIGCONT)",
    leaves: "down",
    open: () => openFrozen(onPort),
  },
  {
    name: "frozen-ioredis",
    title: "Redis hangs, an application's client of ioredis",
    leaves: "down",
    open: () => openFrozen((port) => ({ kind: "ioredis", port })),
  },
  {
    name: "frozen-redis",
    title: "Redis hangs, an application's client of redis",
    leaves: "down",
    open: () => openFrozen((port) => ({ kind: "redis", port })),
  },
  {
    name: "refused-at-start",
    title: "Connection refused at the start",
    leaves: "down",
    fromTheStart: true,
    open: openAbsent,
  },
  {
    name: "loading",
    title: "Redis loads its data (LOADING)",
    leaves: "down",
    open: openLoading,
  },
];
