// One way to decide in Redis, in its own process. Arguments: its name, the port of Redis, the number of keys.

import { Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createLimiter, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "../../../test/support/patient.ts";
import { cpuUsOf } from "../hybrid/redis-use.ts";
import { answerMeasurements } from "../process/answer.ts";
import { closedLoop, openLoop, type Send } from "../process/load.ts";
import { FLEXIBLE, PING, TIDEGATE } from "./names.ts";

const [which, portText, keyCountText] = process.argv.slice(2);
const keyCount = Number(keyCountText);
const keys = Array.from({ length: keyCount }, (_, index) => `user:${1_000_000 + index}`);
const client = new Redis({
  port: Number(portText),
  host: "127.0.0.1",
  autoResendUnfulfilledCommands: false,
});
/** Large enough that nothing is denied. */
const CAPACITY = 1_000_000_000;
const POLICIES = patient({
  api: { limits: [tokenBucket({ capacity: CAPACITY, refill: "100/s" })] },
});

const send = createSend();

function createSend(): Send {
  switch (which) {
    case TIDEGATE: {
      const limiter = createLimiter({
        store: redisStore({ client }),
        policies: POLICIES,
      });
      return async (index) => {
        const decision = await limiter.check({ policy: "api", key: keys[index % keyCount]! });
        if (!decision.allowed) throw new Error("denied");
      };
    }
    case PING:
      return () => client.ping();
    case FLEXIBLE: {
      const limiter = new RateLimiterRedis({
        storeClient: client,
        points: CAPACITY,
        duration: 3_600,
      });
      return (index) => limiter.consume(keys[index % keyCount]!);
    }
    default:
      throw new Error(`unknown contender ${which}`);
  }
}

answerMeasurements(async ({ sliceMs, concurrency, perSecond }) => {
  if (typeof perSecond === "number") {
    return { ...(await openLoop(send, perSecond, sliceMs as number)) };
  }
  const cpuBefore = await cpuUsOf(client);
  const ownBefore = process.cpuUsage();
  const started = performance.now();
  const answered = await closedLoop(send, concurrency as number, sliceMs as number);
  const elapsed = (performance.now() - started) / 1_000;
  const own = process.cpuUsage(ownBefore);
  const decisions = answered * elapsed;
  const redisUs = ((await cpuUsOf(client)) - cpuBefore) / decisions;
  return { perSecond: answered, redisUs, nodeUs: (own.user + own.system) / decisions };
});
