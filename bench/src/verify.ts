// A limiter that fails is often faster than one that works. So every contender must pass a trial before it is timed, in
// which it allows a request and denies one. The readers of its answers throw on errors, in the timed run too.

import { setTimeout as sleep } from "node:timers/promises";
import { RateLimiterRes } from "rate-limiter-flexible";
import type { Decision, Settlement } from "tidegate";

/** The limit for a trial. The timed limits are usually too large to be reached. */
export const TRIAL_LIMIT = 10;
/** Also enough to exceed a limit of 100, so a benchmark with such a limit needs no smaller one for its trial. */
const TRIAL_REQUESTS = 300;
/** A job that has not started after this time counts as held back. */
const HELD_MS = 1_000;

/** Sends one request through the code that is timed. Returns whether it was allowed, and throws on an error. */
export type Check = (key: string) => boolean | Promise<boolean>;

/** Runs a job as soon as the limit allows it. */
export type Schedule = (job: () => Promise<void>) => Promise<unknown>;

/** The fields of Tidegate's decision that a benchmark reads. */
export type Verdict = Pick<Decision, "allowed" | "source">;

/** Throws unless the limiter allows the first request of a new key, and denies a part of the burst that follows. */
export async function verifyLimiter(name: string, check: Check): Promise<void> {
  const key = `trial:${crypto.randomUUID()}`;
  if (!(await check(key))) throw new Error(`${name} denied the first request of its trial`);

  // All at once, because a concurrency limit never denies requests that come one after another.
  const answers = await Promise.all(Array.from({ length: TRIAL_REQUESTS }, async () => check(key)));
  if (answers.every(Boolean)) throw new Error(`${name} denied no request of its trial`);
}

/** The same for a contender that takes a whole workload, and only reports its totals. */
export function verifyTotals(name: string, totals: { requests: number; denied: number }): void {
  const { requests, denied } = totals;
  const hasBothAnswers = denied > 0 && denied < requests;
  if (!hasBothAnswers) throw new Error(`${name} denied ${denied} of ${requests} requests`);
}

/** Throws unless a scheduler with room for one job starts that job, and holds a second one back. */
export async function verifyScheduler(name: string, schedule: Schedule): Promise<void> {
  // The jobs never end, so the first one keeps its permit.
  const start = () =>
    new Promise<boolean>((resolve, reject) => {
      const job = () => new Promise<void>(() => resolve(true));
      schedule(job).then(() => reject(new Error(`${name} dropped a job of its trial`)), reject);
    });
  const startsWithin = (ms: number) => Promise.race([start(), sleep(ms, false, { ref: false })]);

  // The first job also loads the scripts into Redis, so it gets more time.
  if (!(await startsWithin(30 * HELD_MS))) throw new Error(`${name} started no job of its trial`);
  if (await startsWithin(HELD_MS)) throw new Error(`${name} held back no job of its trial`);
}

/** Returns whether Tidegate allowed a request. Throws if the decision is degraded, as after a timeout of the store. */
export function isAllowed({ allowed, source }: Verdict): boolean {
  if (source === "local" || source === "store" || source === "credit" || source === "cache") {
    return allowed;
  }
  throw new Error(`Tidegate answered from the source "${source}", and not from its counts`);
}

class DeniedError extends Error {}

/** Throws unless Tidegate allowed the request. For a load in which nothing should be denied. */
export function requireAllowed(verdict: Verdict): void {
  if (!isAllowed(verdict)) throw new DeniedError("Tidegate denied a request");
}

/** Returns the verdict on a pair of `reserve` and `settle`. Throws if the reservation was not settled. */
export function requireSettled({ settled, source }: Settlement): Verdict {
  if (!settled) throw new Error("Tidegate did not settle a reservation");
  return { allowed: true, source };
}

/** For a call that rejects if it is denied. Resolves to whether it was allowed, and passes errors on. */
export function wasAllowed(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    (reason) => {
      if (isDenial(reason)) return false;
      throw reason;
    },
  );
}

/** Tells denials from errors. rate-limiter-flexible rejects its promise for both. */
export function isDenial(reason: unknown): boolean {
  if (reason instanceof RateLimiterRes || reason instanceof DeniedError) return true;

  // A RateLimiterUnion rejects with an object that has the reason of each limiter.
  const reasons = Object.values(reason ?? {});
  return reasons.length > 0 && reasons.every((part) => part instanceof RateLimiterRes);
}
