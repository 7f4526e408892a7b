// Times whole servers in turn. Each has a process and a Redis of its own.

import { Redis } from "ioredis";
import { startRedis } from "tidegate-test-support/redis-server";
import { beginAccount } from "../hybrid/redis-use.ts";
import { startContender, verifyContender } from "../process/contender.ts";
import { startCpuMeter } from "../process/cpu-time.ts";
import type { Column, Measurement } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import type { RoundPlan } from "./rounds.ts";
import { Visitors } from "./visitors.ts";

const SERVER_FILE = new URL("./server.ts", import.meta.url);
const PROXY_FILE = new URL("./distant-redis.ts", import.meta.url);
const PINGS = 50;

export interface ServerSetup {
  /** Tidegate's coordination. The peers ask Redis for each request anyway. */
  readonly coordination: "central" | "hybrid";
  /** Whether Redis is a millisecond away. */
  readonly isDistant: boolean;
  /** The numbers of busy connections to measure. */
  readonly connections: readonly number[];
  /** Returns a function that yields the visitor of each request. */
  openVisitors(): () => number;
}

/** One turn of one server. */
export interface Slice {
  readonly contender: string;
  readonly connections: number;
  readonly perSecond: number;
  readonly callsPerRequest: number;
  readonly serverUs: number;
  readonly redisUs: number;
  readonly pingMs: number;
}

export async function measureServers(
  names: readonly string[],
  setup: ServerSetup,
  { sliceMs, warmUpRounds, rounds, starts }: RoundPlan,
): Promise<Slice[]> {
  for (const name of names) {
    const redis = await startRedis();
    const args = [name, redis.url, setup.coordination];
    await verifyContender(name, SERVER_FILE, args).finally(() => redis.stop());
  }

  const slices: Slice[] = [];
  for (let start = 0; start < starts; start += 1) {
    await using cleanUps = new AsyncDisposableStack();
    const loads = [];
    for (const name of names) loads.push(await openLoad(name, setup, cleanUps));

    // The warm-up has all loads, because each takes other paths through the code.
    for (let round = 0; round < warmUpRounds; round += 1) {
      const connections = setup.connections[round % setup.connections.length]!;
      for (const load of loads) await load(connections, sliceMs);
    }
    for (let round = 0; round < rounds; round += 1) {
      for (const connections of setup.connections) {
        for (const load of loads) slices.push(await load(connections, sliceMs));
      }
    }
  }
  return slices;
}

/** Starts a server with a Redis of its own. The returned function keeps some connections to it busy for a time. */
async function openLoad(contender: string, setup: ServerSetup, cleanUps: AsyncDisposableStack) {
  const redis = await startRedis();
  cleanUps.defer(() => redis.stop());
  const url = setup.isDistant ? await startDistantProxy(redis.port, cleanUps) : redis.url;
  const pingMs = await measurePing(url);

  const server = await startContender(contender, SERVER_FILE, [contender, url, setup.coordination]);
  cleanUps.defer(server.stop);
  const { pid, port, asksEachTime } = await server.measure();
  const visitors = cleanUps.use(
    await Visitors.connect(port!, Math.max(...setup.connections), setup.openVisitors()),
  );

  return async (connections: number, durationMs: number): Promise<Slice> => {
    const readRedisUse = await beginAccount(redis.client);
    const readServerUs = startCpuMeter([pid!]);
    const startMs = performance.now();
    const requests = await visitors.send(connections, durationMs);
    const perSecond = (1_000 * requests) / (performance.now() - startMs);
    const serverUs = readServerUs() / requests;
    const { calls, cpuUs } = await readRedisUse();

    // This throws if the server has warned of an outage.
    await server.measure();
    if (asksEachTime && calls * connections < requests) {
      throw new Error(`${contender} did not ask Redis for each request`);
    }

    const callsPerRequest = calls / requests;
    const redisUs = cpuUs / requests;
    return { contender, connections, perSecond, callsPerRequest, serverUs, redisUs, pingMs };
  };
}

/** Returns the URL under which Redis is a millisecond away. */
async function startDistantProxy(redisPort: number, cleanUps: AsyncDisposableStack) {
  const proxy = await startContender("proxy", PROXY_FILE, [String(redisPort)]);
  cleanUps.defer(proxy.stop);
  const { port } = await proxy.measure();
  return `redis://127.0.0.1:${port}`;
}

/** Returns the median round trip to an idle Redis, in milliseconds. */
async function measurePing(url: string): Promise<number> {
  const client = new Redis(url);
  const times: number[] = [];
  for (let ping = 0; ping < PINGS; ping += 1) {
    const startMs = performance.now();
    await client.ping();
    times.push(performance.now() - startMs);
  }
  client.disconnect();
  return median(times);
}

/** Returns the row of a contender in the table for a number of connections. */
export function summarize(
  slices: readonly Slice[],
  contender: string,
  connections: number,
): Measurement {
  const own = slices.filter(
    (one) => one.contender === contender && one.connections === connections,
  );
  const medianOf = (field: Exclude<keyof Slice, "contender">) =>
    median(own.map((slice) => slice[field]));
  const columns: Column[] = [
    { title: "script calls per request", unit: "per request", value: medianOf("callsPerRequest") },
    { title: "server CPU per request", unit: "µs", value: medianOf("serverUs") },
    { title: "Redis CPU per request", unit: "µs", value: medianOf("redisUs") },
    { title: "PING", unit: "ms", value: medianOf("pingMs") },
  ];
  return { contender, unit: "per second", values: own.map(({ perSecond }) => perSecond), columns };
}
