// Starts real redis-server processes for tests, on free ports of the loopback, and ends them by process id.

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { eventually } from "./eventually.ts";
import { freePort } from "./free-port.ts";

/** The server that `npm test` has fetched. Tests use it also if they are started in another way. */
const FETCHED = join(import.meta.dirname, "../../node_modules/.cache/debian/bin/redis-server");
const DEFAULT_SERVER = existsSync(FETCHED) ? FETCHED : "redis-server";

/** A running redis-server. */
export interface RedisServer {
  readonly port: number;
  readonly url: string;
  readonly pid: number;
  /** A client for the test's own use. */
  readonly client: Redis;
  /** Ends the process and removes its files. */
  stop(): Promise<void>;
}

/** Whether to skip the tests that need Redis. A missing server is an error, unless this variable is set. */
export const withoutRedis = process.env.TIDEGATE_TEST_WITHOUT_REDIS === "1";

const running = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

interface StartOptions {
  /** Appended to the command line. */
  readonly args?: readonly string[];
  /** A configuration file, and the arguments that must follow it. */
  readonly first?: readonly string[];
  /** A program that runs the server in its own process, such as valgrind, with its arguments. */
  readonly under?: readonly string[];
  /** Default: a free port. */
  readonly port?: number;
}

/** Starts one server. It makes five attempts, because another program may take the port first. */
export async function startRedis(options: StartOptions = {}): Promise<RedisServer> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await startOn(options.port ?? (await freePort()), options);
    } catch (error) {
      if (attempt === 5 || error instanceof NoProgram) throw error;
    }
  }
}

/** There is no redis-server to start, so a retry is useless. */
class NoProgram extends Error {}

function commandLineOf(port: number, directory: string, options: StartOptions): string[] {
  const { args = [], first = [], under = [] } = options;
  const server = process.env.TIDEGATE_REDIS_SERVER ?? DEFAULT_SERVER;
  const address = ["--port", String(port), "--bind", "127.0.0.1"];
  const storage = ["--save", "", "--dir", directory];
  return [...under, server, ...first, ...address, ...storage, ...args];
}

async function startOn(port: number, options: StartOptions): Promise<RedisServer> {
  const directory = mkdtempSync(join(tmpdir(), "tidegate-redis-"));
  const [command, ...args] = commandLineOf(port, directory, options);
  const child = spawn(command!, args, {
    stdio: ["ignore", "pipe", "pipe"],
  });
  running.add(child);

  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (output += data));
  const exited = new Promise<void>((resolve) => {
    child.once("exit", () => resolve());
    child.once("error", () => resolve());
  }).then(() => running.delete(child));

  if (child.pid === undefined) {
    await exited;
    rmSync(directory, { recursive: true, force: true });
    throw new NoProgram(
      `${command} cannot be run: install redis-server, name one with TIDEGATE_REDIS_SERVER, or leave the tests ` +
        "that need it out with TIDEGATE_TEST_WITHOUT_REDIS=1",
    );
  }

  const client = new Redis({ port, host: "127.0.0.1", lazyConnect: true, retryStrategy: () => 20 });
  client.on("error", () => {});
  const stop = async () => {
    client.disconnect();
    child.kill("SIGKILL");
    await exited;
    rmSync(directory, { recursive: true, force: true });
  };

  try {
    await eventually(async () => {
      if (!running.has(child)) throw new Error(`redis-server ended: ${output}`);
      const isReady = /Ready to accept connections|Sentinel ID is/.test(output);
      if (!isReady) throw new Error("not ready yet");
    });
    await client.connect();
  } catch (error) {
    await stop();
    throw error;
  }
  return { port, url: `redis://127.0.0.1:${port}`, pid: child.pid!, client, stop };
}

/** A running Redis Cluster of three masters. */
export interface RedisCluster {
  readonly nodes: readonly RedisServer[];
  readonly url: string;
  /** Restarts a stopped node, with the same ports and arguments. */
  restart(place: number): Promise<void>;
  stop(): Promise<void>;
}

const SLOTS = 16_384;
const MASTERS = 3;

/** Starts a Cluster of three masters without replicas. Each has a third of the slots, and its own extra arguments. */
export async function startRedisCluster(
  argsOf: (place: number) => readonly string[] = () => [],
): Promise<RedisCluster> {
  const nodes: RedisServer[] = [];
  const options: StartOptions[] = [];
  const stop = async () => {
    await Promise.all(nodes.map((node) => node.stop()));
  };

  try {
    for (let place = 0; place < MASTERS; place += 1) {
      options.push({ args: [...(await clusterArgs()), ...argsOf(place)] });
      nodes.push(await startRedis(options[place]));
    }
    await joinNodes(nodes);
  } catch (error) {
    await stop();
    throw error;
  }

  const hosts = nodes.map((node) => `127.0.0.1:${node.port}`).join(",");
  const restart = async (place: number) => {
    nodes[place] = await startRedis({ ...options[place], port: nodes[place]!.port });
  };
  return { nodes, url: `redis+cluster://${hosts}`, restart, stop };
}

/** The arguments of a node of a Cluster, with a bus port of its own. */
export async function clusterArgs(): Promise<string[]> {
  const busPort = ["--cluster-port", String(await freePort())];
  return ["--cluster-enabled", "yes", ...busPort, "--cluster-node-timeout", "2000"];
}

async function joinNodes(nodes: readonly RedisServer[]): Promise<void> {
  const [first] = nodes;
  for (const [index, node] of nodes.entries()) {
    const from = Math.floor((SLOTS * index) / nodes.length);
    const to = Math.floor((SLOTS * (index + 1)) / nodes.length) - 1;
    await node.client.call("CLUSTER", "ADDSLOTSRANGE", String(from), String(to));
    if (node !== first) await meet(node, first!);
  }

  await eventually(async () => {
    for (const node of nodes) {
      const info = String(await node.client.call("CLUSTER", "INFO"));
      const knowsAllNodes = info.includes(`cluster_known_nodes:${nodes.length}`);
      // If a Cluster requires no full coverage, a node reports "ok" before it has learned the slots of the others.
      const hasAllSlots = info.includes(`cluster_slots_assigned:${SLOTS}`);
      if (!info.includes("cluster_state:ok") || !knowsAllNodes || !hasAllSlots)
        throw new Error(info);
    }
  });
}

/** Joins a node to the Cluster of another one. */
export async function meet(node: RedisServer, other: RedisServer): Promise<void> {
  // The reply is a name and a value: as an array in RESP2, and as a map in RESP3.
  const config = (await other.client.config("GET", "cluster-port")) as unknown;
  const busPort = Array.isArray(config) ? config[1] : Object.values(config as object)[0];
  await node.client.call("CLUSTER", "MEET", "127.0.0.1", String(other.port), String(busPort));
}
