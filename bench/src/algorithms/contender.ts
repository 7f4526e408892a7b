// One subject in its own process, in memory or in one Redis. Arguments: its name, the number of keys, and for Redis its
// port.

import { Redis } from "ioredis";
import { createLimiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient";
import { cpuUsOf } from "../hybrid/redis-use.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { closedLoop } from "../process/load.ts";
import { IS_TRIAL } from "../process/trial.ts";
import { isAllowed, requireAllowed, verifyLimiter } from "../verify.ts";
import { commandCalls } from "./in-redis.ts";
import { ALGORITHMS, CALLS } from "./subjects.ts";

/** Decisions between two readings of the clock, and number of keys to prepare at once. */
const CHUNK = 1_000;

const [name, keyCountText, portText] = process.argv.slice(2);
const subject = [...ALGORITHMS, ...CALLS].find((one) => one.name === name)!;
const keyCount = Number(keyCountText);
const keys = Array.from({ length: keyCount }, (_, index) => `user:${1_000_000 + index}`);
const client = portText === undefined ? undefined : new Redis({ port: Number(portText) });
const limiter = createLimiter({
  policies: patient(subject.policies),
  ...(client === undefined
    ? {}
    : { store: redisStore({ client, prefix: subject.name.replaceAll(/\W/g, "-") }) }),
});

if (subject.hold && !IS_TRIAL) {
  for (let from = 0; from < keyCount; from += CHUNK) {
    const some = keys.slice(from, from + CHUNK);
    await Promise.all(some.map((key) => subject.hold!(limiter, key).then(requireAllowed)));
  }
}

/** Requests `count` keys in turn, one at a time. Returns the number of allowed requests. */
async function loop(from: number, count: number): Promise<number> {
  let allowed = 0;
  for (let index = 0, at = from; index < count; index += 1) {
    const decision = await subject.ask(limiter, keys[at]!);
    if (isAllowed(decision)) allowed += 1;
    at += 1;
    if (at === keyCount) at = 0;
  }
  return allowed;
}

let position = 0;

async function measureMemory(sliceMs: number): Promise<Record<string, number>> {
  const started = performance.now();
  const before = process.cpuUsage();
  let decisions = 0;
  do {
    const allowed = await loop(position, CHUNK);
    if (allowed !== CHUNK) throw new Error(`${name} allowed ${allowed} of ${CHUNK}`);
    decisions += CHUNK;
    position = (position + CHUNK) % keyCount;
  } while (performance.now() - started < sliceMs);
  const { user, system } = process.cpuUsage(before);
  return { us: (user + system) / decisions };
}

async function measureRedis(
  redis: Redis,
  concurrency: number,
  sliceMs: number,
): Promise<Record<string, number>> {
  const before = await commandCalls(redis);
  const beforeUs = await cpuUsOf(redis);
  let decisions = 0;
  await closedLoop(
    async () => {
      decisions += 1;
      requireAllowed(await subject.ask(limiter, keys[decisions % keyCount]!));
    },
    concurrency,
    sliceMs,
  );
  const us = ((await cpuUsOf(redis)) - beforeUs) / decisions;
  const calls = (await commandCalls(redis)) - before;
  return { us, commands: calls / decisions };
}

function measure({ sliceMs, concurrency }: Request): Promise<Record<string, number>> {
  return client === undefined
    ? measureMemory(sliceMs as number)
    : measureRedis(client, concurrency as number, sliceMs as number);
}

answerMeasurements(measure, () =>
  verifyLimiter(name!, (key) => subject.ask(limiter, key).then(isAllowed)),
);
