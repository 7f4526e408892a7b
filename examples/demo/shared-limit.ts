// The first part of the demo: all nodes race for one limit. They count alone first, for comparison, and then in Redis.

import { setTimeout } from "node:timers/promises";
import { createLimiter, type Limiter, type PolicyOptions, slidingLog } from "tidegate";
import { DemoError, formatNumber, paint } from "./terminal.ts";

const LIMIT = 100;
const REQUESTS_PER_NODE = 150;
/** The longest timeout that a policy accepts. The race is only valid if Redis decides every check. */
const TIMEOUT = "1s";
const ATTEMPTS = 4;
/** Time for an open circuit to close again. */
const RECOVERY_MS = 1_000;

/** The policy of this part. Its window is long, so that no unit comes back during the race. */
export const SHARED_LIMIT_POLICIES: Readonly<Record<string, PolicyOptions>> = {
  shared: {
    limits: [slidingLog({ limit: LIMIT, window: "10m" })],
    timeout: TIMEOUT,
    onStoreFailure: "deny",
  },
};

/**
 * Runs the race. Returns its description, and whether the nodes together allowed exactly the limit.
 * @throws DemoError if Redis keeps leaving checks without an answer.
 */
export async function shareLimit(
  limiters: readonly Limiter[],
  key: string,
  recoveryMs = RECOVERY_MS,
) {
  const separateLimiters = limiters.map(() => createLimiter({ policies: SHARED_LIMIT_POLICIES }));
  const alone = await race(separateLimiters, key, recoveryMs);
  await Promise.all(separateLimiters.map((limiter) => limiter.close()));

  const together = await race(limiters, key, recoveryMs);
  const wasLimitKept = sum(together) === LIMIT;
  return { wasLimitKept, text: describeRaces({ alone, together, wasLimitKept }) };
}

interface Races {
  /** The allowed requests of each node, with counts in its own memory. */
  alone: number[];
  /** The same, with the count in Redis. */
  together: number[];
  wasLimitKept: boolean;
}

function describeRaces({ alone, together, wasLimitKept }: Races): string {
  const verdict = wasLimitKept
    ? paint("green", "exactly the limit")
    : paint("red", "NOT the limit");
  return `
  ${paint("bold", "1. One limit for all nodes.")} A user may send ${LIMIT} requests, but sends ${REQUESTS_PER_NODE} \
to each node, all nodes at once.

     If each node counts alone:  ${formatSum(alone)}
     With the count in Redis:    ${formatSum(together)}: ${verdict}`;
}

/** Returns the number of allowed requests of each node. If Redis misses a check, the race restarts with a new key. */
async function race(
  limiters: readonly Limiter[],
  key: string,
  recoveryMs: number,
): Promise<number[]> {
  for (let attempt = 1; attempt <= ATTEMPTS; attempt += 1) {
    const counts = await Promise.all(
      limiters.map((limiter) => countAllowed(limiter, `${key}:${attempt}`)),
    );
    if (counts.every((count) => count !== undefined)) return counts;
    await setTimeout(recoveryMs);
  }

  throw new DemoError(
    `Redis did not answer a check within ${TIMEOUT}, so the limit cannot be verified.\n` +
      "Use a Redis that is up, or try again when this machine is less busy.",
  );
}

/** Returns undefined if Redis did not decide one of the checks. */
async function countAllowed(limiter: Limiter, key: string): Promise<number | undefined> {
  let count = 0;
  for (let sent = 0; sent < REQUESTS_PER_NODE; sent += 1) {
    const { allowed, source } = await limiter.check({ policy: "shared", key });
    if (source === "fail-closed" || source === "overload") return undefined;
    if (allowed) count += 1;
  }
  return count;
}

function formatSum(counts: readonly number[]): string {
  return `${counts.join(" + ")} = ${formatNumber(sum(counts))} allowed`;
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}
