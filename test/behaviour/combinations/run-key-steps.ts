// The steps of a history that read or change a single key. Each makes its call in the world under test, and then the
// same in the model.

import assert from "node:assert/strict";
import type { Request, Step } from "./draw-history.ts";
import { judgePeek } from "./model/model-answers.ts";
import { blockKey, hasUsed, refundKey, resetKey, take } from "./model/model-calls.ts";
import { withPossibleChoices } from "./model/model-choices.ts";
import { judgeUsage } from "./model/model-usage.ts";
import type { Session } from "./run-session.ts";

const BLOCK_MS = 4_000;

type KeyStep = Extract<Step, { request: Request }>;

/** Peeks, or checks with a cost of 0. The model would miss most writes of a read, so those to Redis are counted. */
export async function runRead(session: Session, { kind, request }: KeyStep): Promise<void> {
  const writesBefore = await session.world.countWrites?.();
  await (kind === "peek" ? peekAndReadUsage(session, request) : checkNothing(session, request));
  assert.equal(await session.world.countWrites?.(), writesBefore, "a peek wrote to Redis");
}

async function checkNothing(session: Session, request: Request): Promise<void> {
  const answer = await session.call("check", { requests: [request] }, (check) =>
    check(request, {}),
  );
  take(session.model, [request], answer);
}

async function peekAndReadUsage(session: Session, request: Request): Promise<void> {
  const { model } = session;
  const status = await session.call("peek", { requests: [request] }, (peek) => peek(request));
  // A key remembers the plan or limits of its last charge, and the model may know several candidates.
  const candidates = withPossibleChoices(model, request);
  judgeAny(status.remembers ? candidates : [request], (chosen) => judgePeek(model, chosen, status));

  const { cost: _, ...withoutCost } = request;
  const usage = await session.call("usage", { requests: [withoutCost] }, (read) =>
    read(withoutCost),
  );
  const judged = { nowMs: model.nowMs(), isExact: model.isExact };
  judgeAny(candidates, (chosen) => {
    const target = model.openTarget([chosen]);
    if (target.override === undefined) assert.equal(usage.plan, chosen.plan, "the plan of usage");
    judgeUsage(target, usage, judged);
  });
}

/** Passes if the answer is right for one of the requests. */
function judgeAny(requests: readonly Request[], judge: (request: Request) => void): void {
  try {
    judge(requests[0]!);
  } catch (error) {
    if (requests.length <= 1) throw error;
    judgeAny(requests.slice(1), judge);
  }
}

export async function runReset(session: Session, { request }: KeyStep): Promise<void> {
  await session.call("reset", { requests: [request] }, (reset) => reset(request));
  resetKey(session.model, request);
}

export async function runBlock(session: Session, { request }: KeyStep): Promise<void> {
  await session.call("block", { requests: [request] }, (block) => block(request, `${BLOCK_MS}ms`));
  blockKey(session.model, request, BLOCK_MS);
}

/** A model of lower bounds can follow a refund only of units that it has counted. Any other refund is skipped. */
export async function runRefund(session: Session, step: KeyStep): Promise<void> {
  const { model, skippedRefunds } = session;
  const { request } = step;
  const canFollow = session.beganExact || (hasUsed(model, request) && !skippedRefunds.has(step));
  if (!canFollow) {
    skippedRefunds.add(step);
    return;
  }

  await session.call("refund", { requests: [request] }, (refund) => refund(request));
  refundKey(model, request);
}
