// One limiter that counts in memory, in a process of its own. Arguments: its name, and the number of keys.

import { setImmediate as nextTick } from "node:timers/promises";
import { RateLimiterMemory } from "rate-limiter-flexible";
import { createLimiter, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { answerMeasurements } from "../process/answer.ts";
import { chooseLimit } from "../process/trial.ts";
import { requireAllowed, type Verdict, verifyLimiter, wasAllowed } from "../verify.ts";
import { AMPLE, BUCKET, createRotation, FLEXIBLE, SLIDING, WINDOW_MS } from "./settings.ts";

/** Checks between two ticks, in which the limiter's timers can run. */
const CHUNK = 2_048;
const LIMIT = chooseLimit(AMPLE);

interface Subject {
  check(key: string): Promise<unknown>;
  /** Throws if the result of a check is a denial. */
  requireAllowed(result: unknown): void;
}

function openTidegate(limit: Limit): Subject {
  const limiter = createLimiter({ policies: { api: { limits: [limit] } } });
  return {
    check: (key) => limiter.check({ policy: "api", key }),
    requireAllowed: (decision) => requireAllowed(decision as Verdict),
  };
}

const SUBJECTS: Record<string, () => Subject> = {
  [SLIDING]: () => openTidegate(slidingWindow({ limit: LIMIT, window: `${WINDOW_MS}ms` })),
  // It refills slowly, so that its keys stay in memory.
  [BUCKET]: () => openTidegate(tokenBucket({ capacity: LIMIT, refill: "1/s" })),
  [FLEXIBLE]() {
    const limiter = new RateLimiterMemory({ points: LIMIT, duration: WINDOW_MS / 1_000 });
    // A denial rejects the promise.
    return { check: (key) => limiter.consume(key), requireAllowed() {} };
  },
};

const [name, keyCount] = process.argv.slice(2);
const subject = SUBJECTS[name!]!();
const nextUser = createRotation(Number(keyCount));

async function measure(sliceMs: number): Promise<{ us: number }> {
  const endMs = performance.now() + sliceMs;
  const before = process.cpuUsage();
  let checks = 0;
  while (performance.now() < endMs) {
    for (let index = 0; index < CHUNK; index += 1) {
      // A reused string has its hash already, which the key of a request never has.
      subject.requireAllowed(await subject.check(`user:${nextUser()}`));
    }
    checks += CHUNK;
    await nextTick();
  }
  const { user, system } = process.cpuUsage(before);
  return { us: (user + system) / checks };
}

answerMeasurements(
  ({ sliceMs }) => measure(Number(sliceMs)),
  () => verifyLimiter(name!, (key) => wasAllowed(subject.check(key).then(subject.requireAllowed))),
);
