// Measures the bytes of a key in a process of its own. In memory: heap and array buffers after a collection, less their
// size before. In Redis: MEMORY USAGE of all keys. Arguments: the subject, the number of keys, the number of entries
// per key, and for Redis its port.

import { Redis } from "ioredis";
import { createLimiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "../../../test/support/patient.ts";
import { answerMeasurements } from "../process/answer.ts";
import { bytesOf } from "./in-redis.ts";
import { subjectOf } from "./subjects.ts";

const [name, keyCountText, timesText, portText] = process.argv.slice(2);
const subject = subjectOf(name);
const policies = patient(subject.policies);
const keyCount = Number(keyCountText);
const times = Number(timesText);
// Created before the measurement and kept alive, so they do not count.
const keys = Array.from({ length: keyCount }, (_, index) => `user:${1_000_000 + index}`);

function usedBytes(): number {
  for (let round = 0; round < 4; round += 1) globalThis.gc!();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

async function measureMemory(): Promise<number> {
  const before = usedBytes();
  const limiter = createLimiter({ policies });
  for (let time = 0; time < times; time += 1) {
    for (const key of keys) await subject.hold(limiter, key);
  }
  const after = usedBytes();
  await subject.hold(limiter, keys[0]!);
  return after - before;
}

async function measureRedis(port: number): Promise<number> {
  const client = new Redis({ port, autoResendUnfulfilledCommands: false });
  const prefix = `bytes-${subject.name.replaceAll(/\W/g, "-")}-${times}`;
  const limiter = createLimiter({ policies, store: redisStore({ client, prefix }) });
  for (let time = 0; time < times; time += 1) {
    await Promise.all(keys.map((key) => subject.hold(limiter, key)));
  }
  return bytesOf(client, prefix);
}

answerMeasurements({}, async () => {
  const bytes = await (portText === undefined ? measureMemory() : measureRedis(Number(portText)));
  return { bytesPerKey: bytes / keyCount };
});
