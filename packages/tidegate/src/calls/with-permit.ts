// Runs work while a permit is held. Extends the permit in time, aborts the work's signal if the permit is lost, and
// releases it when the work ends.

import type { Limiter, Permit, PermitResult } from "../limiter.ts";
import { requestError } from "../policy/request.ts";
import type { Timer } from "../ports/timer.ts";

/** Extensions per ttl, so that one failed call does not lose the permit. */
const EXTENSIONS_PER_TTL = 3;

type PermitChanges = Pick<Limiter, "release" | "extend">;

/** A permit, and the length of a full ttl. The permit's own `ttlMs` is shorter if it was held already. */
export interface PermitTtl {
  readonly permit: Permit;
  readonly ttlMs: number;
}

/**
 * See Limiter.withPermit.
 * @param acquire acquires the permit, or rejects if `aborted` has aborted.
 */
export async function withPermit<Value>(
  limiter: PermitChanges,
  acquire: () => Promise<PermitTtl>,
  timer: Timer,
  work: (permit: Permit, signal: AbortSignal) => Promise<Value>,
  aborted: AbortSignal | undefined,
): Promise<PermitResult<Value>> {
  if (typeof work !== "function")
    throw requestError("work", "a function that is given a permit", work);
  const ttl = await acquire();
  const { permit } = ttl;
  if (!permit.allowed) return { allowed: false, permit };
  const lost = new AbortController();
  const signal = aborted === undefined ? lost.signal : AbortSignal.any([aborted, lost.signal]);
  const stop = keep(limiter, timer, ttl, lost);
  try {
    return { allowed: true, permit, value: await work(permit, signal) };
  } finally {
    stop();
    // If this fails, the permit ends with its ttl. The error must not hide the result of the work.
    await limiter.release(permit).catch(() => false);
  }
}

/**
 * Extends a permit until the returned function is called. Aborts `lost` if the permit is lost or its ttl has ended.
 */
function keep(
  limiter: PermitChanges,
  timer: Timer,
  { permit, ttlMs }: PermitTtl,
  lost: AbortController,
): () => void {
  // There is no permit to keep, for example because the key has no limit.
  if (permit.ttlMs === 0) return () => {};
  const pauseOf = (ms: number) => Math.max(Math.floor(ms / EXTENSIONS_PER_TTL), 1);
  let pauseMs = pauseOf(permit.ttlMs);
  let stopped = false;
  let cancelPause = () => {};
  const lose = () => lost.abort(new Error(`the permit "${permit.id}" is not held any more`));
  let cancelEnd = timer.after(permit.ttlMs, lose);
  const stop = () => {
    stopped = true;
    cancelPause();
    cancelEnd();
  };
  const extend = async () => {
    // The ttl counts from before the call, because the store restarts it before its answer arrives.
    const cancelNext = timer.after(ttlMs, lose);
    const held = await limiter.extend(permit).catch(() => undefined);
    if (stopped || held !== true) cancelNext();
    if (stopped) return;
    if (held === false) {
      stop();
      lose();
      return;
    }
    if (held === true) {
      cancelEnd();
      cancelEnd = cancelNext;
      pauseMs = pauseOf(ttlMs);
    }
    cancelPause = timer.after(pauseMs, extend);
  };
  cancelPause = timer.after(pauseMs, extend);
  return stop;
}
