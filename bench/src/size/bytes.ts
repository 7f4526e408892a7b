// Measures the bytes of a key in a process of its own. In memory: heap and array buffers after a collection, less their
// size before. In Redis: MEMORY USAGE of all keys. Arguments: the subject, the number of keys, the number of entries
// per key, and for Redis its port.

import { Redis } from "ioredis";
import { RateLimiterMemory } from "rate-limiter-flexible";
import { createLimiter, type LimiterOptions } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient-policies";
import { FLEXIBLE, WINDOW_MS } from "../first-example/settings.ts";
import { answerMeasurements } from "../process/answer.ts";
import { requireAllowed } from "../verify.ts";
import { BUSY, SUBJECTS } from "./subjects.ts";

const [name, keyCountText, timesText, portText] = process.argv.slice(2);
const keyCount = Number(keyCountText);
const times = Number(timesText);
// Created before the measurement and kept alive, so they do not count.
const keys = Array.from({ length: keyCount }, (_, index) => `user:${1_000_000 + index}`);

function usedBytes(): number {
  for (let round = 0; round < 4; round += 1) globalThis.gc!();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Creates a limiter. Returns the function that adds an entry to a key. */
function createHold(options: Pick<LimiterOptions, "store">): (key: string) => Promise<unknown> {
  if (name === FLEXIBLE) {
    const limiter = new RateLimiterMemory({ points: 1_000, duration: 3_600 });
    return (key) => limiter.consume(key);
  }
  const { policies, hold } = SUBJECTS.find((one) => one.name === name)!;
  const limiter = createLimiter({ ...options, policies: patient(policies) });
  return (key) => hold(limiter, key).then(requireAllowed);
}

/** Runs a pass over all keys once for each entry. A busy key gets passes until its window is full. */
async function repeat(pass: () => Promise<unknown>): Promise<void> {
  const untilMs = name === BUSY ? performance.now() + 1.1 * WINDOW_MS : 0;
  for (let time = 0; time < times || performance.now() < untilMs; time += 1) await pass();
}

async function measureMemory(): Promise<number> {
  const before = usedBytes();
  const hold = createHold({});
  await repeat(async () => {
    for (const key of keys) await hold(key);
  });
  const after = usedBytes();
  await hold(keys[0]!);
  return after - before;
}

async function measureRedis(port: number): Promise<number> {
  const client = new Redis({ port });
  const prefix = `bytes-${name!.replaceAll(/\W/g, "-")}-${times}`;
  const hold = createHold({ store: redisStore({ client, prefix }) });
  await repeat(() => Promise.all(keys.map((key) => hold(key))));
  return bytesOf(client, prefix);
}

/** Returns the bytes of all keys with a prefix, as reported by Redis: names, values and overhead. */
async function bytesOf(client: Redis, prefix: string): Promise<number> {
  let bytes = 0;
  let cursor = "0";
  do {
    const [next, names] = await client.scan(cursor, "MATCH", `${prefix}:*`, "COUNT", 1_000);
    cursor = next;
    const usages = await Promise.all(names.map((key) => client.memory("USAGE", key, "SAMPLES", 0)));
    for (const usage of usages) bytes += Number(usage);
  } while (cursor !== "0");
  return bytes;
}

answerMeasurements(async () => {
  const bytes = await (portText === undefined ? measureMemory() : measureRedis(Number(portText)));
  return { bytesPerKey: bytes / keyCount };
});
