// One way to decide in Redis, in its own process. Arguments: its name, the number of keys, and the port of Redis. For a
// Cluster, pass the port of each node.

import { Cluster, Redis } from "ioredis";
import { RateLimiterRedis, RateLimiterUnion } from "rate-limiter-flexible";
import { calendarWindow, createLimiter, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient";
import { cpuUsOf } from "../hybrid/redis-use.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { closedLoop, openLoop, type Send } from "../process/load.ts";
import { chooseLimit, IS_TRIAL } from "../process/trial.ts";
import { requireAllowed, verifyLimiter, wasAllowed } from "../verify.ts";
import { BUCKET, FLEXIBLE, PING, SLIDING, TWO_LIMITS, UNION } from "./names.ts";

const [which, keyCountText, ...ports] = process.argv.slice(2);
const keyCount = Number(keyCountText);
// The trial must not use up a key that is timed later.
const keyKind = IS_TRIAL ? `trial-${process.pid}` : "user";
const keys = Array.from({ length: keyCount }, (_, index) => `${keyKind}:${1_000_000 + index}`);
const addresses = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const servers = addresses.map((address) => new Redis(address));
const client = servers.length === 1 ? servers[0]! : new Cluster(addresses);
/** Large enough that nothing is denied. */
const LIMIT = chooseLimit(1_000_000);
const bucket = tokenBucket({ capacity: LIMIT, refill: "10/s" });

function withTidegate(policy: string, limits: readonly Limit[]): Send {
  const policies = patient({ [policy]: { limits } });
  const limiter = createLimiter({ store: redisStore({ client }), policies });
  return async (index) => {
    requireAllowed(await limiter.check({ policy, key: keys[index % keyCount]! }));
  };
}

function flexible(keyPrefix: string): RateLimiterRedis {
  return new RateLimiterRedis({ storeClient: client, keyPrefix, points: LIMIT, duration: 3_600 });
}

function withFlexible(limiter: RateLimiterRedis | RateLimiterUnion): Send {
  return (index) => limiter.consume(keys[index % keyCount]!);
}

const CONTENDERS: Record<string, () => Send> = {
  [BUCKET]: () => withTidegate("bucket", [bucket]),
  [SLIDING]: () => withTidegate("sliding", [slidingWindow({ limit: LIMIT, window: "1m" })]),
  [TWO_LIMITS]: () => withTidegate("two", [bucket, calendarWindow({ limit: LIMIT, per: "month" })]),
  [FLEXIBLE]: () => withFlexible(flexible("one")),
  [UNION]: () => withFlexible(new RateLimiterUnion(flexible("first"), flexible("second"))),
  [PING]: () => () => client.ping(),
};
const send = CONTENDERS[which!]!();

async function cpuUsOfServers(): Promise<number> {
  return (await Promise.all(servers.map(cpuUsOf))).reduce((sum, us) => sum + us);
}

async function trial(): Promise<void> {
  const hasLimiter = which !== PING;
  if (hasLimiter) await verifyLimiter(which!, () => wasAllowed(send(0)));
}

async function measure({
  sliceMs,
  concurrency,
  perSecond,
}: Request): Promise<Record<string, number>> {
  if (typeof perSecond === "number") {
    return { ...(await openLoop(send, perSecond, sliceMs as number)) };
  }
  const cpuBefore = await cpuUsOfServers();
  const ownBefore = process.cpuUsage();
  const started = performance.now();
  const answered = await closedLoop(send, concurrency as number, sliceMs as number);
  const elapsed = (performance.now() - started) / 1_000;
  const own = process.cpuUsage(ownBefore);
  const decisions = answered * elapsed;
  const redisUs = ((await cpuUsOfServers()) - cpuBefore) / decisions;
  return { perSecond: answered, redisUs, nodeUs: (own.user + own.system) / decisions };
}

answerMeasurements(measure, trial);
