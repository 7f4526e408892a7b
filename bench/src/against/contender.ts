// The library of one checkout in its own process. Arguments: the checkout, "token-bucket" or "fixed-window", the number
// of keys, and for Redis its port. Everything else, including the Redis client, comes from this checkout.

import { Redis } from "ioredis";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { closedLoop } from "../process/load.ts";
import { chooseLimit, IS_TRIAL } from "../process/trial.ts";
import { requireAllowed, verifyLimiter, wasAllowed } from "../verify.ts";
import { importLibrary, patientOptionsOf } from "./checkout.ts";

const CHUNK = 1_024;
const LIMIT = chooseLimit(1_000_000_000);

const [checkout, algorithm, keyCountText, portText] = process.argv.slice(2);
// A trial needs a single key, which is still unused.
const keyCount = IS_TRIAL ? 1 : Number(keyCountText);
const keys = Array.from({ length: keyCount }, (_, index) => `user:${1_000_000 + index}`);

type Library = typeof import("tidegate");
type RedisEntryPoint = typeof import("tidegate/redis");
const library = (await importLibrary(checkout!, ".")) as Library;
const { createLimiter, fixedWindow, tokenBucket } = library;

const client =
  portText === undefined
    ? undefined
    : new Redis({ port: Number(portText), autoResendUnfulfilledCommands: false });

// Never denies, and no key becomes as if unused during the run: the first check takes an hour's refill.
const limit =
  algorithm === "token-bucket"
    ? tokenBucket({ capacity: LIMIT, refill: "100/s" })
    : fixedWindow({ limit: LIMIT, window: "1d" });
const limiter = createLimiter({
  ...(await storeOption()),
  policies: { api: { limits: [limit], ...patientOptionsOf(checkout!) } },
});

async function storeOption(): Promise<{ store?: ReturnType<RedisEntryPoint["redisStore"]> }> {
  if (client === undefined) return {};
  const { redisStore } = (await importLibrary(checkout!, "./redis")) as RedisEntryPoint;
  return { store: redisStore({ client, prefix: `against-${process.pid}` }) };
}

if (!IS_TRIAL) {
  for (let from = 0; from < keyCount; from += CHUNK) {
    const some = keys.slice(from, from + CHUNK);
    await Promise.all(some.map((key) => limiter.check({ policy: "api", key, cost: 360_000 })));
  }
}

let position = 0;

async function loop(count: number): Promise<void> {
  let at = position;
  for (let index = 0; index < count; index += 1) {
    requireAllowed(await limiter.check({ policy: "api", key: keys[at]! }));
    at += 1;
    if (at === keyCount) at = 0;
  }
  position = at;
}

async function measureMemory(sliceMs: number): Promise<number> {
  const started = performance.now();
  let decisions = 0;
  let elapsedMs = 0;
  do {
    await loop(CHUNK);
    decisions += CHUNK;
    elapsedMs = performance.now() - started;
  } while (elapsedMs < sliceMs);
  return (1_000 * decisions) / elapsedMs;
}

async function send(index: number): Promise<void> {
  requireAllowed(await limiter.check({ policy: "api", key: keys[index % keyCount]! }));
}

async function measure({ sliceMs, concurrency }: Request): Promise<Record<string, number>> {
  return {
    perSecond:
      client === undefined
        ? await measureMemory(sliceMs as number)
        : await closedLoop(send, concurrency as number, sliceMs as number),
  };
}

answerMeasurements(measure, () =>
  verifyLimiter(checkout!, () => wasAllowed(client === undefined ? loop(1) : send(0))),
);
