// One limiter at its default settings, in its own process. Arguments: its name, and the port of Redis.

import { Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createLimiter, fixedWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { FLEXIBLE } from "../central/names.ts";
import { answerMeasurements } from "../process/answer.ts";

const [which, port] = process.argv.slice(2);
const client = new Redis(Number(port));

/** Resolves to whether Redis has allowed the key. */
type Check = (key: string) => Promise<boolean>;

function withTidegate(): Check {
  const limiter = createLimiter({
    store: redisStore({ client }),
    policies: { push: { limits: [fixedWindow({ limit: 3, window: "1d" })] } },
    telemetry: { onWarning() {} },
  });
  return (key) =>
    limiter
      .check({ policy: "push", key })
      .then(({ allowed, source }) => allowed && source === "store");
}

function withFlexible(): Check {
  const limiter = new RateLimiterRedis({ storeClient: client, points: 3, duration: 86_400 });
  return (key) =>
    limiter.consume(key).then(
      () => true,
      () => false,
    );
}

const check = which === FLEXIBLE ? withFlexible() : withTidegate();

answerMeasurements(async ({ size }) => {
  await client.flushall();
  const keys = Array.from({ length: size as number }, (_, index) => `user:${index}`);
  const started = performance.now();
  const answers = await Promise.all(keys.map(check));
  return { ms: performance.now() - started, served: answers.filter(Boolean).length };
});
