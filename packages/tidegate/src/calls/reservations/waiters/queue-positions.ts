// Lets the jobs of several processes take turns at a key. The store records the key's oldest waiter, and briefly
// denies younger ones. That record is the waiter's "position". See docs/design/calls.md.
//
// This file is the part that runs in `reserve`: it turns a waiter's hint into the terms for the store. The waiter may
// be a client of the service, so all its numbers are bounded here. wait-history.ts creates the hint.

import { MAX_WAIT_MS } from "../../../options/duration.ts";
import { countedKey } from "../../../policy/counted-key.ts";
import { HEAD_START_MS, MAX_KEEP_MS, type WaiterHint } from "../../../policy/hints.ts";
import { unitsNeededBy, validateId } from "../../../policy/request.ts";
import type { CallPart, TakeWaiter } from "../../../ports/store.ts";
import type { PartList } from "../../requests/parts.ts";

/** For a waiter that has no competitors. It keeps no position, but a leaky bucket must still treat it as a waiter. */
const LONE_WAITER: TakeWaiter = { id: "", waitedUs: 0, headStartUs: 0 };

/**
 * Prepares the take of a waiter: sets `keepUs` in its parts, which are the counters of its policies, units and keys.
 * Returns the waiter as the store sees it.
 */
export function prepareWaiterTake({ requests, context }: PartList, hint: WaiterHint): TakeWaiter {
  // The hint's id is empty if no other process or wait queue uses the job's keys.
  const hasCompetitors = context.isShared || Boolean(hint.id);
  if (!hasCompetitors) return LONE_WAITER;
  validateId(hint.id);

  for (const [index, { parts }] of requests.entries()) {
    setKeepTime(parts, toBoundedUs(hint.keepMs[index], MAX_KEEP_MS), hint.waitsFor ?? "");
  }
  return toTakeWaiter(hint, requests);
}

function toTakeWaiter(hint: WaiterHint, requests: PartList["requests"]): TakeWaiter {
  const { id, waitedMs, deniedMs = 0 } = hint;

  // The store keeps no order among waiters with the same id, and a limiter keeps it only within each of its queues. A
  // job for tokens and a job for images stand in different queues. So the id includes the units.
  const units = new Set(requests.flatMap(({ request }) => unitsNeededBy(request)));

  // Strict turns would leave permits idle after each job. So at first, a waiter yields to this one only if it is
  // younger by at least a "head start" of 250 ms. Once this one has been denied for that long, all younger ones do.
  const headStartMs = deniedMs < HEAD_START_MS ? HEAD_START_MS : 0;
  return {
    id: countedKey([id, ...units].join(" ")),
    waitedUs: toBoundedUs(waitedMs, MAX_WAIT_MS),
    headStartUs: 1_000 * headStartMs,
  };
}

/**
 * Sets how long the store keeps the waiter's position after a denial. With 0, it only yields to older waiters.
 * @param parts of one request: one for each unit.
 * @param awaitedLimit the name of the limit that denied the waiter last.
 */
function setKeepTime(parts: readonly CallPart[], keepUs: number, awaitedLimit: string): void {
  const awaited = parts.find(({ policy }) => policy.limitNames.includes(awaitedLimit));

  for (const part of parts) {
    const takesTurns = part.cost > 0 && !part.policy.shadow;
    if (!takesTurns) continue;

    // A job that waits for images must not hold up jobs that need only tokens.
    const needsPosition = awaited === undefined || part === awaited;
    // Several requests may share the part. The first one that needs a position sets its time.
    part.keepUs ||= needsPosition ? keepUs : 0;
  }
}

/** Converts milliseconds to whole microseconds, between 0 and `maxMs`. */
function toBoundedUs(ms = 0, maxMs: number): number {
  return Math.round(1_000 * Math.min(Math.max(ms, 0), maxMs));
}
