// Bounds the keys whose usage is being read. Reads have no timeout while they wait for their turn, and go on after
// their caller has gone. So a caller that never waits for its answers could fill the memory.

import type { Limiter } from "tidegate";
import { ProblemError } from "../base/problem.ts";

/** Each takes up to 2 kB. */
export const MAX_OPEN_READS = 25_000;

const TOO_MANY = new ProblemError(
  "overloaded",
  `The usage of ${MAX_OPEN_READS} keys is already being read; try again with fewer calls at once.`,
);

const openReadsByLimiter = new WeakMap<Limiter, number>();

/** Runs a read of `keys` keys. Rejects at once if the limiter has too many open. */
export async function withinOpenReads<Result>(
  limiter: Limiter,
  keys: number,
  read: () => Promise<Result>,
): Promise<Result> {
  const open = (openReadsByLimiter.get(limiter) ?? 0) + keys;
  if (open > MAX_OPEN_READS) throw TOO_MANY;
  openReadsByLimiter.set(limiter, open);
  try {
    return await read();
  } finally {
    openReadsByLimiter.set(limiter, openReadsByLimiter.get(limiter)! - keys);
  }
}
