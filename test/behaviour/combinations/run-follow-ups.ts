// The steps of a history that settle, extend or repeat an earlier call with an id. Each makes its call in the world
// under test, and compares the answer with the model.

import assert from "node:assert/strict";
import type { Step } from "./draw-history.ts";
import { extendHold, hasSameRules, settleHold } from "./model/model-holds.ts";
import { CALM_MS, type OpenCall, type Session } from "./run-session.ts";
import { sendAsk } from "./run-takes.ts";

/** A settlement is lost on purpose only if its reservation lasts this much longer, so that the retry is in time. */
const RESEND_MS = 5_000;

export async function runFollowUp(
  session: Session,
  step: Extract<Step, { back: number }>,
): Promise<void> {
  const earlier = session.openCalls.at(-1 - step.back);
  if (earlier === undefined) return;
  // With gossip, only the node that decided a call has its id.
  if (session.kind.coordination === "gossip") session.selectFrontend(earlier.frontend);

  if (step.kind === "settle") await runSettle(session, earlier, step);
  else if (step.kind === "extend") await runExtend(session, earlier);
  else await runRepeat(session, earlier);
}

async function runSettle(
  session: Session,
  { reservation, hold }: OpenCall,
  step: Extract<Step, { kind: "settle" }>,
): Promise<void> {
  const { model, world } = session;
  const { requests } = hold;
  // The units of a refund may have been those of this call, so its settlement has no certain effect.
  const isRefunded = hold.taken.some(({ key, refundsBefore }) => key.refunds !== refundsBefore);
  const used = isRefunded ? undefined : step.used;
  // With one key, the settlement takes effect at one instant.
  const hasOneKey = hold.taken.length === 1 && requests.length === 1;
  const isLost = step.isLost && hasOneKey && hold.endMs > world.nowMs() + RESEND_MS;

  const resent = isLost ? world.loseSettlement?.() : undefined;
  const answer = await session.call("settle", { requests, id: reservation.id }, (settle) =>
    settle(reservation, used),
  );
  if (resent !== undefined) await world.finish(resent);

  const isGossiped = session.kind.coordination === "gossip";
  const hadEstimate = session.judgeCrossed(requests, isLost ? {} : answer, () =>
    settleHold(model, hold, { used, isGossiped }),
  );
  if (hadEstimate) assert.ok(resent !== undefined || answer.settled, "the settlement was lost");
}

async function runExtend(session: Session, { reservation, hold }: OpenCall): Promise<void> {
  const call = { requests: hold.requests, id: reservation.id };
  const isHeld = await session.call("extend", call, (extend) => extend(reservation));

  const expected = extendHold(session.model, hold);
  if (session.beganExact && expected !== undefined) assert.equal(isHeld, expected, "extend");
}

/** Repeats a check, if the limiter is sure to answer from its record of the id. */
async function runRepeat(session: Session, { ask, hold }: OpenCall): Promise<void> {
  if (ask.kind !== "check") return;
  const { model } = session;
  const hasChargedAllKeys = hold.taken.length === model.openTargets(hold.requests).length;
  const isRemembered = model.nowMs() + CALM_MS.central < hold.endMs;
  if (!hasChargedAllKeys || !isRemembered || !hasSameRules(model, hold)) return;

  const answer = await sendAsk(session, ask);
  assert.ok(answer.allowed, "a repetition got another decision");
}
