// One way to decide in Redis, in its own process. Arguments: its name, the number of keys, and the port of Redis. For a
// Cluster, pass the port of each node.

import { Cluster, Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createLimiter, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient-policies";
import { AMPLE, BUCKET, FLEXIBLE, PING, SLIDING, WINDOW_MS } from "../first-example/settings.ts";
import { cpuUsOf } from "../hybrid/redis-use.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { closedLoop, openLoop, type Send } from "../process/load.ts";
import { chooseLimit, IS_TRIAL } from "../process/trial.ts";
import { requireAllowed, verifyLimiter, wasAllowed } from "../verify.ts";

const [which, keyCountText, ...ports] = process.argv.slice(2);
const keyCount = Number(keyCountText);
// The trial must not use up a key that is timed later.
const keyKind = IS_TRIAL ? `trial-${process.pid}` : "user";
/** Returns a new string, like the key of a request. */
const keyOf = (index: number) => `${keyKind}:${index % keyCount}`;
const addresses = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const servers = addresses.map((address) => new Redis(address));
const client = servers.length === 1 ? servers[0]! : new Cluster(addresses);
const LIMIT = chooseLimit(AMPLE);

function withTidegate(policy: string, limit: Limit): Send {
  const policies = patient({ [policy]: { limits: [limit] } });
  const limiter = createLimiter({ store: redisStore({ client }), policies });
  return async (index) => {
    requireAllowed(await limiter.check({ policy, key: keyOf(index) }));
  };
}

const CONTENDERS: Record<string, () => Send> = {
  [SLIDING]: () =>
    withTidegate("sliding", slidingWindow({ limit: LIMIT, window: `${WINDOW_MS}ms` })),
  [BUCKET]: () => withTidegate("bucket", tokenBucket({ capacity: LIMIT, refill: "1/s" })),
  [FLEXIBLE]() {
    const options = { storeClient: client, points: LIMIT, duration: WINDOW_MS / 1_000 };
    const limiter = new RateLimiterRedis(options);
    return (index) => limiter.consume(keyOf(index));
  },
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
