// Judges a limiter's answers against the model, and throws if one breaks a promise. A model that is not exact has only
// lower bounds of the counts, so it can tell that too much was allowed, but not that a denial was wrong.

import assert from "node:assert/strict";
import type { Request } from "../draw-history.ts";
import { type Answer, isUncounted, type Model, type Target } from "./model.ts";
import { FAR_MS, type ModelLimit } from "./model-limits.ts";
import { isWaitExact, mayLackHeldUnits, unitsAhead, waitOf, waitOfAll } from "./model-waits.ts";

const HOUR_MS = 3_600_000;
/** The queues of the histories let one unit pass in two days. */
const QUEUE_STEP_MS = 48 * HOUR_MS;

/** Judges the answer to a call that has not been charged to the model yet. */
export function judgeDecision(model: Model, requests: readonly Request[], answer: Answer): void {
  const targets = model.openTargets(requests);
  const wait = waitOfAll(model, targets);
  if (answer.allowed) {
    assert.equal(wait, 0, "allowed beyond a limit or during a block");
    if (answer.delayMs !== undefined) judgeDelay(model, requests, answer.delayMs);
  }
  if (!model.isExact) return;

  if (!answer.allowed) assert.ok(wait > 0, "denied although every limit has room");
  if (answer.allowed && answer.shadow !== undefined) {
    const wouldBeDenied = targets.some((target) => waitOf(model, target) > 0);
    assert.equal(answer.shadow, wouldBeDenied, "the flag shadow");
  }

  const { retryAfterMs, source } = answer;
  if (retryAfterMs !== undefined && source !== "cache" && isWaitExact(model, requests)) {
    judgeRetryTime(model, { requests, targets, wait }, retryAfterMs);
  }
}

function judgeDelay(model: Model, requests: readonly Request[], delayMs: number): void {
  const shown = Math.ceil(delayMs / QUEUE_STEP_MS);
  const ahead = unitsAhead(model, requests);
  assert.ok(model.isExact ? shown === ahead : shown >= ahead, `${shown} units ahead, not ${ahead}`);
}

function judgeRetryTime(
  model: Model,
  { requests, targets, wait }: { requests: readonly Request[]; targets: Target[]; wait: number },
  retryAfterMs: number | null,
): void {
  if (wait === Number.POSITIVE_INFINITY) {
    assert.equal(retryAfterMs, null, "no wait helps");
  } else if (mayLackHeldUnits(model, requests)) {
    const longestMs = waitOfAll(model, targets, { withHints: true });
    assert.ok(retryAfterMs! <= longestMs, "a long wait for units that are only held");
  } else if (model.nowMs() + wait === FAR_MS) {
    // The model does not compute when the units of a slow limit return.
    assert.ok(retryAfterMs! > HOUR_MS, "the wait is hours");
  } else {
    assert.equal(retryAfterMs, wait, "the time to retry");
  }
}

/** Judges a peek: its decision, and the size and the remaining units of each named limit. */
export function judgePeek(model: Model, request: Request, status: Answer): void {
  judgeDecision(model, [request], status);
  const target = model.openTarget([request]);
  if (isUncounted(target) || status.limits === undefined) return;

  assert.equal(status.limits.length, target.limits.length, "the number of limits in force");
  for (const limit of target.limits) {
    judgeLimit(model, status, { limit, left: target.key.left(limit, model.nowMs()) });
  }
}

function judgeLimit(
  model: Model,
  status: Answer,
  { limit, left }: { limit: ModelLimit; left: number },
): void {
  if (limit.name === undefined) return;
  const shown = status.limits!.find(({ name }) => name === limit.name);
  assert.equal(shown?.limit, limit.size, `the size of ${limit.name}`);

  const message = `${limit.name} has ${shown.remaining} units left, and in the model ${left}`;
  assert.ok(model.isExact ? shown.remaining === left : shown.remaining <= left, message);
}
