// Loads servers on one Redis in turn, and counts their script calls. Each request has a connection of its own, so it
// reaches its server in a callback of its own.

import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import type { Effort } from "../benchmark.ts";
import { beginAccount } from "../hybrid/redis-use.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import { closedLoop } from "../process/load.ts";
import type { Column, Measurement } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { requireAllowAndDeny, SCARCE, tokenBucketOf } from "../service/limits.ts";
import type { Bucket, Server, ServerKind } from "./servers.ts";

/** No load empties it, and it refills so slowly that its keys stay in Redis. */
const BUCKET: Bucket = { capacity: 1_000_000, refill: "10/s" };

export const CONNECTIONS = 64;
export const PER_CALL = "checks per script call";
export const SERVERS_METHOD =
  "The requests a second that a whole server answers if Redis checks each of them. More is better. The " +
  `load comes over ${CONNECTIONS} connections, each with one request in flight, and uses 1,000 token ` +
  "buckets. *Checks per script call* shows how many requests share one call to Redis, according to " +
  "`INFO commandstats`. The load generator is a Node process that shares the machine, so it can limit the " +
  "rate, above all over gRPC.";

/** A server to measure. */
export interface ServerSubject {
  readonly contender: string;
  readonly server: ServerKind;
  readonly checkout: string;
}

interface Slice {
  readonly perSecond: number;
  readonly perCall: number;
  readonly serverUs: number;
  readonly redisUs: number;
}

/** Measures the servers in turn, in the other direction every other round, with new processes `starts` times. */
export async function measureServers(
  subjects: readonly ServerSubject[],
  effort: Effort,
  starts: number,
): Promise<Measurement[]> {
  const rows = subjects.map((subject) => ({ ...subject, slices: [] as Slice[] }));
  for (let start = 0; start < starts; start += 1) await measureOnce(rows, effort);
  return rows.map(({ contender, slices }) => {
    const all = (field: keyof Slice) => slices.map((slice) => slice[field]);
    const columns: Column[] = [
      { title: PER_CALL, unit: "commands", value: median(all("perCall")) },
      { title: "server CPU per request", unit: "µs", value: median(all("serverUs")) },
      { title: "Redis CPU per request", unit: "µs", value: median(all("redisUs")) },
    ];
    return { contender, unit: "per second", values: all("perSecond"), columns };
  });
}

async function measureOnce(
  rows: readonly (ServerSubject & { readonly slices: Slice[] })[],
  { rounds, sliceMs }: Effort,
): Promise<void> {
  const redis = await startRedis();
  const open: (Server | RedisServer)[] = [redis];
  const turns: (() => Promise<unknown>)[] = [];
  try {
    for (const subject of rows) {
      const { server, checkout, slices } = subject;
      const started = await server.start(checkout, redis, BUCKET);
      open.push(started);
      await verify(subject, started);
      const load = await openLoad(started, redis);
      // Time for V8 to optimize the server's code.
      await load(8 * sliceMs);
      turns.push(async () => slices.push(await load(2 * sliceMs)));
    }
    for (let round = 0; round < rounds; round += 1) {
      for (const turn of round % 2 === 0 ? turns : turns.toReversed()) await turn();
    }
  } finally {
    for (const one of open.toReversed()) await one.stop();
  }
}

/** Requires that a server allows a request, and that a second one with a scarce limit denies the same request. */
async function verify(
  { contender, server, checkout }: ServerSubject,
  timed: Server,
): Promise<void> {
  const { capacity, refill } = tokenBucketOf(SCARCE);
  const redis = await startRedis();
  let scarce: Server | undefined;
  try {
    scarce = await server.start(checkout, redis, { capacity, refill });
    const checkTimed = await timed.connect();
    const checkScarce = await scarce.connect();
    await requireAllowAndDeny(contender, (limit) =>
      limit === SCARCE ? checkScarce(0) : checkTimed(0),
    );
  } finally {
    await scarce?.stop();
    await redis.stop();
  }
}

/** Opens the connections. The returned function keeps them busy for a time. */
async function openLoad({ pid, connect }: Server, { client }: RedisServer) {
  const idle = await Promise.all(Array.from({ length: CONNECTIONS }, connect));
  return async (durationMs: number): Promise<Slice> => {
    let requests = 0;
    const sendOnIdle = async (index: number) => {
      const check = idle.pop()!;
      // The policy denies a request if Redis fails, so this also catches an outage.
      if (!(await check(index))) throw new Error("a request within its limit was denied");
      idle.push(check);
      requests += 1;
    };
    const account = await beginAccount(client);
    const beforeMs = cpuMsOf(pid);
    const perSecond = await closedLoop(sendOnIdle, CONNECTIONS, durationMs);
    const serverUs = (1_000 * (cpuMsOf(pid) - beforeMs)) / requests;
    const { calls, cpuUs } = await account();
    return { perSecond, perCall: requests / calls, serverUs, redisUs: cpuUs / requests };
  };
}
