// Lets the jobs of several processes take turns at a key. The store records the position of the key's oldest waiter,
// and briefly denies younger ones. See docs/design/waiting.md.
//
// This file is the part that runs in `reserve`: it turns a waiter's hint into the terms for the store. The waiter may
// be a client of the service, so all its numbers are bounded here. waiter-position.ts is the waiter's part.

import type { Decision } from "../../decisions/decision.ts";
import { MAX_WAIT_MS } from "../../options/duration.ts";
import { countedKey } from "../../policy/counted-key.ts";
import { HEAD_START_MS, MAX_KEEP_MS, type WaiterHint } from "../../policy/hints.ts";
import { validateId } from "../../policy/request.ts";
import type { Random } from "../../ports/random.ts";
import type { CallPart, TakeWaiter } from "../../ports/store.ts";
import type { PartList } from "../requests/parts.ts";
import { unitsNeededBy } from "./queue-name.ts";

/** A waiter that competes with no other limiter or queue, and so needs no position in the store. */
const ALONE: TakeWaiter = { id: "", waitedUs: 0, headStartUs: 0 };

/** The rest of a waiter is short beside its wait so far, so that the order stays fair. */
const WAIT_PER_REST = 6;
/** It also follows the time to retry, so that it does not slow down a fast limit. */
const RETRIES_PER_REST = 20;
const MAX_REST_MS = 1_000;

/** Sets in each part how long the store keeps the waiter's position there. Returns the waiter as the store sees it. */
export function reserveQueuePositions(
  { requests, context }: PartList,
  hint: WaiterHint,
): TakeWaiter {
  const { id, waitedMs, keepMs, deniedMs = 0, waitsFor = "" } = hint;
  if (!context.isShared && !id) return ALONE;
  validateId(id);

  for (const [index, { parts }] of requests.entries()) {
    keepPosition(parts, toBoundedUs(keepMs[index], MAX_KEEP_MS), waitsFor);
  }

  // Waiters with the same id do not yield to each other. Jobs with other units stand in another queue of their
  // limiter, so they need another id, for the store to keep their order.
  const units = new Set(requests.flatMap(({ request }) => unitsNeededBy(request)));
  return {
    id: countedKey([id, ...units].join(" ")),
    waitedUs: toBoundedUs(waitedMs, MAX_WAIT_MS),
    // Once it has been denied for that long, all younger waiters yield to it.
    headStartUs: deniedMs < HEAD_START_MS ? 1_000 * HEAD_START_MS : 0,
  };
}

/**
 * Returns the minimum pause of a waiter that had to yield to an older one. It is random, because waiters that rest in
 * step would leave permits idle.
 */
export function drawRestMs(
  { waitedMs }: WaiterHint,
  { retryAfterMs }: Decision,
  random: Random,
): number {
  const maxMs = Math.min(
    Math.max(waitedMs, 0) / WAIT_PER_REST,
    RETRIES_PER_REST * (retryAfterMs ?? 0),
    MAX_REST_MS,
  );
  return Math.floor((maxMs * (1 + random.next())) / 2);
}

/**
 * @param parts of one request: one for each unit.
 * @param awaitedLimit the name of the limit that denied the waiter last.
 */
function keepPosition(parts: readonly CallPart[], keepUs: number, awaitedLimit: string): void {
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

function toBoundedUs(ms = 0, maxMs: number): number {
  return Math.round(1_000 * Math.min(Math.max(ms, 0), maxMs));
}
