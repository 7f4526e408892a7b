// One limiter at its default settings, in its own process. Arguments: its name, and the port of Redis.

import { Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createLimiter, fixedWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { FLEXIBLE } from "../first-example/settings.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { type Check, isAllowed, verifyLimiter, wasAllowed } from "../verify.ts";

const [which, port] = process.argv.slice(2);
const client = new Redis(Number(port));

function withTidegate(): Check {
  const limiter = createLimiter({
    store: redisStore({ client }),
    policies: { push: { limits: [fixedWindow({ limit: 3, window: "1d" })] } },
    telemetry: { onWarning() {} },
  });
  return (key) => limiter.check({ policy: "push", key }).then(isAllowed);
}

function withFlexible(): Check {
  const limiter = new RateLimiterRedis({ storeClient: client, points: 3, duration: 86_400 });
  return (key) => wasAllowed(limiter.consume(key));
}

const check = which === FLEXIBLE ? withFlexible() : withTidegate();

async function measure({ size }: Request): Promise<Record<string, number>> {
  await client.flushall();
  const keys = Array.from({ length: size as number }, (_, index) => `user:${index}`);
  const started = performance.now();
  const answers = await Promise.all(keys.map(check));
  return { ms: performance.now() - started, served: answers.filter(Boolean).length };
}

answerMeasurements(measure, () => verifyLimiter(which!, check));
