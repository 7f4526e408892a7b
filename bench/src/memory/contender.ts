// One in-memory limiter in its own process: fills its keys, then measures decisions per second.
// Arguments: name of the limiter, number of keys, "allow" or "deny".

import { RateLimiterMemory } from "rate-limiter-flexible";
import { createLimiter, tokenBucket } from "tidegate";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { chooseLimit, IS_TRIAL } from "../process/trial.ts";
import { isAllowed, isDenial, verifyLimiter } from "../verify.ts";
import { CHECK, FLEXIBLE, NOW } from "./names.ts";

const [which, keyCountText, outcome] = process.argv.slice(2);
// A trial needs a single key, which is still unused.
const keyCount = IS_TRIAL ? 1 : Number(keyCountText);
const denying = outcome === "deny";
const LIMIT = denying ? 1 : chooseLimit(1_000_000_000);

// Flat and hashed strings, like a key from a request after its first lookup.
const keys = Array.from({ length: keyCount }, (_, index) => `user:${1_000_000 + index}`);

/** Decisions between two readings of the clock. */
const CHUNK = 1_024;

type Run = (from: number, count: number) => Promise<number> | number;

const run = await createRun();
if (!IS_TRIAL) await run(0, keyCount);
let position = 0;

async function createRun(): Promise<Run> {
  switch (which) {
    case CHECK:
    case NOW:
      return createTidegateRun();
    case FLEXIBLE: {
      const limiter = new RateLimiterMemory({
        points: LIMIT,
        duration: denying ? 86_400 : 3_600,
      });
      return async function loop(from, count) {
        let allowed = 0;
        for (let index = 0, at = from; index < count; index += 1) {
          try {
            await limiter.consume(keys[at]!);
            allowed += 1;
          } catch (reason) {
            if (!isDenial(reason)) throw reason;
          }
          at += 1;
          if (at === keyCount) at = 0;
        }
        return allowed;
      };
    }
    default:
      throw new Error(`unknown contender ${which}`);
  }
}

async function createTidegateRun(): Promise<Run> {
  // Never denies, and no key becomes as if unused during the run: the first check takes an hour's refill.
  const limits = [
    denying
      ? tokenBucket({ capacity: LIMIT, refill: "1/1d" })
      : tokenBucket({ capacity: LIMIT, refill: "100/s" }),
  ];
  const limiter = createLimiter({ policies: { api: { limits } } });
  if (!denying && !IS_TRIAL) {
    for (const key of keys) await limiter.check({ policy: "api", key, cost: 360_000 });
  }
  if (which === NOW) {
    return function loop(from, count) {
      let allowed = 0;
      for (let index = 0, at = from; index < count; index += 1) {
        if (isAllowed(limiter.checkNow({ policy: "api", key: keys[at]! })!)) allowed += 1;
        at += 1;
        if (at === keyCount) at = 0;
      }
      return allowed;
    };
  }
  return async function loop(from, count) {
    let allowed = 0;
    for (let index = 0, at = from; index < count; index += 1) {
      const decision = await limiter.check({ policy: "api", key: keys[at]! });
      if (isAllowed(decision)) allowed += 1;
      at += 1;
      if (at === keyCount) at = 0;
    }
    return allowed;
  };
}

async function measure({ sliceMs }: Request): Promise<Record<string, number>> {
  const started = performance.now();
  let decisions = 0;
  let allowed = 0;
  let elapsedMs = 0;
  do {
    allowed += await run(position, CHUNK);
    decisions += CHUNK;
    position = (position + CHUNK) % keyCount;
    elapsedMs = performance.now() - started;
  } while (elapsedMs < (sliceMs as number));
  const expected = denying ? 0 : decisions;
  if (allowed !== expected) throw new Error(`${which} allowed ${allowed} of ${decisions}`);
  return { perSecond: (1_000 * decisions) / elapsedMs };
}

answerMeasurements(measure, () => verifyLimiter(which!, async () => (await run(0, 1)) === 1));
