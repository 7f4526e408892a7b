// One limiter that counts in memory, in a process of its own. Arguments: its name, and that of its load.

import { setImmediate as nextTick } from "node:timers/promises";
import { RateLimiterMemory } from "rate-limiter-flexible";
import { createLimiter, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { answerMeasurements } from "../process/answer.ts";
import { chooseLimit } from "../process/trial.ts";
import { requireAllowed, type Verdict, verifyLimiter, wasAllowed } from "../verify.ts";
import { BATCH, LOADS, type LoadName, REAL_VISITORS } from "./loads.ts";
import { BUCKET, FLEXIBLE, SLIDING } from "./settings.ts";

const [name, loadName] = process.argv.slice(2) as [string, LoadName];
const load = LOADS[loadName];

/** Checks between two ticks, in which the limiter's timers can run. */
const CHUNK = loadName === REAL_VISITORS ? BATCH : 2_048;
const LIMIT = chooseLimit(load.limit);
const WINDOW_MS = load.windowMs;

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

const subject = SUBJECTS[name]!();
const nextUser = load.openVisitors();

/** Runs chunks of checks for `sliceMs`, and at least one. */
async function measure(sliceMs: number): Promise<{ us: number }> {
  const endMs = performance.now() + sliceMs;
  const before = process.cpuUsage();
  let checks = 0;
  do {
    if (checks > 0) await nextTick();
    for (let index = 0; index < CHUNK; index += 1) {
      // A reused string has its hash already, which the key of a request never has.
      subject.requireAllowed(await subject.check(`user:${nextUser()}`));
    }
    checks += CHUNK;
  } while (performance.now() < endMs);
  const { user, system } = process.cpuUsage(before);
  return { us: (user + system) / checks };
}

answerMeasurements(
  ({ sliceMs }) => measure(Number(sliceMs)),
  () => verifyLimiter(name, (key) => wasAllowed(subject.check(key).then(subject.requireAllowed))),
);
