// The steps of a history that take units: checks, reservations and scheduled work. Each makes its call in the world
// under test, and lets the model judge and charge the answer.

import assert from "node:assert/strict";
import type { Held } from "tidegate";
import type { Ask, Request } from "./draw-history.ts";
import type { Answer } from "./model/model.ts";
import { take, takeEvenIfDenied } from "./model/model-calls.ts";
import { recordChoice } from "./model/model-choices.ts";
import { settleHold } from "./model/model-holds.ts";
import {
  askedAcrossSlots,
  isWaitExact,
  mayLackHeldUnits,
  unitsAhead,
} from "./model/model-waits.ts";
import { DAY_MS, type Session } from "./run-session.ts";

const RESERVATION_TTL_MS = 20_000;
/** How long the limiter remembers the id of a check. */
const ID_TTL_MS = 60_000;
/** The longest time to retry that a caller obeys. */
const MAX_WAIT_MS = 30_000;
/** How long a caller whose waits are estimates may be denied while the limits have room. */
const MAX_LATE_MS = 5_000;

type CheckOrReserve = Ask & { kind: "check" | "reserve" };

const oneOrList = (requests: Request[]) => (requests.length === 1 ? requests[0]! : requests);

/** Checks or reserves. A caller who obeys waits after each denial as told, and must then be allowed. */
export async function runAsk(session: Session, ask: CheckOrReserve): Promise<void> {
  const { model, world } = session;
  const { requests } = ask;
  let mustBeAllowed = false;
  let lateMs = 0;
  for (let tries = 1; ; tries += 1) {
    // A cached denial of one key keeps the store from seeing, and blocking, the others.
    const mayBlock = Object.values(model.policies).some(({ blockFor }) => blockFor);
    if (requests.length > 1 && mayBlock) await session.calmDown();

    const answer = await sendAsk(session, ask);
    const { mayHaveUnaskedKey } = applyToModel(session, ask, answer);
    if (answer.allowed) return;

    assert.ok(!mustBeAllowed, "denied after waiting as told");
    const waitMs = answer.retryAfterMs ?? answer.roundedWaitMs ?? Number.POSITIVE_INFINITY;
    if (mayLackHeldUnits(model, requests)) return;
    if (!ask.obeys || waitMs > MAX_WAIT_MS || !isWaitExact(model, requests)) return;

    assert.ok(lateMs < MAX_LATE_MS, `denied ${tries} times after waiting as told`);
    // Only short waits are estimates. A long one ends with a window.
    lateMs += Math.min(Math.max(waitMs, 10), 1_000);

    // A key that was not asked may need longer.
    mustBeAllowed = knowsAllLimits(session, answer) && !mayHaveUnaskedKey;
    await world.pass(waitMs);
  }
}

/** Makes the call once, without the model. */
export async function sendAsk(session: Session, ask: CheckOrReserve) {
  const { kind, requests, id } = ask;
  const asked = oneOrList(requests);
  const answer: Answer & Partial<Held> = await (kind === "check"
    ? session.call(kind, ask, (check) => check(asked, { id }))
    : session.call(kind, ask, (reserve) => reserve(asked, { id, ttl: `${RESERVATION_TTL_MS}ms` })));
  session.answers.push(
    JSON.stringify([ask, answer.allowed, answer.remaining, answer.retryAfterMs]),
  );
  return answer;
}

/** Lets the model judge and charge an answer, and keeps an allowed call with an id for later steps. */
function applyToModel(session: Session, ask: CheckOrReserve, answer: Answer & Partial<Held>) {
  const { model } = session;
  const { requests } = ask;
  const { slotOf } = session.kind;
  const goesSlotBySlot = slotOf !== undefined && ask.id === undefined;
  const asked = goesSlotBySlot ? askedAcrossSlots(model, requests, slotOf) : requests;
  const options =
    ask.kind === "reserve"
      ? { ttlMs: RESERVATION_TTL_MS, holdsPermits: true }
      : { ttlMs: ID_TTL_MS };
  const hold = session.judgeCrossed(requests, answer, () => take(model, asked, answer, options));

  const id = answer.id ?? ask.id;
  if (hold !== undefined && id !== undefined) {
    const reservation = { id, requests, ttlMs: answer.ttlMs };
    session.openCalls.push({ ask, hold, reservation, frontend: session.lastFrontend });
  }

  // Only an exact model can tell whether the list has stopped before one of its keys.
  const hasSeveralKeys = requests.some(({ key }) => key !== requests[0]!.key);
  return {
    mayHaveUnaskedKey: session.beganExact ? asked !== requests : goesSlotBySlot && hasSeveralKeys,
  };
}

/** A cached denial may know only one of the limits. Without a source, a denial may be a cached one. */
function knowsAllLimits({ kind: { coordination } }: Session, { source }: Answer): boolean {
  return coordination === "local" || (coordination !== "gossip" && source === "store");
}

/** Checks with `chargeDenied`, or without it if no frontend can express that. */
export async function runChargeDenied(session: Session, ask: CheckOrReserve): Promise<void> {
  const { model } = session;
  const { requests } = ask;
  if (session.frontendsFor("charge", requests).length === 0) return runAsk(session, ask);

  const answer = await session.call("charge", ask, (charge) => charge(oneOrList(requests)));
  session.answers.push(JSON.stringify([ask, answer.allowed, answer.remaining]));
  session.judgeCrossed(requests, answer, () => takeEvenIfDenied(model, requests, answer));
  // Other nodes may have cached a shorter denial from before the debt.
  await session.calmDown();
}

export async function runSchedule(
  session: Session,
  { requests, used }: Ask & { kind: "schedule" },
): Promise<void> {
  const { model, world, kind } = session;
  const retry = kind.canWait;
  const options = { ttlMs: RESERVATION_TTL_MS, holdsPermits: true, startsBlocks: !retry };
  const frontends = world.frontends.filter((frontend) => frontend.schedule);
  const { schedule, settle, name } = session.pickFrontend(frontends);

  // The client of a service has real timers. Behind others in a leaky bucket, it would sleep for its delay of a day.
  if (!kind.canWait && unitsAhead(model, requests) > 0) return;

  const work = async (reservation: Answer & Held) => {
    session.report.push(`  ${name} at ${world.nowMs() % DAY_MS}: runs the work`);
    assert.equal(unitsAhead(model, requests), 0, "the work ran before its turn");
    const hold = take(model, requests, reservation, options)!;
    if (used !== undefined) await settle!(reservation, used);
    settleHold(model, hold, { used, isGossiped: kind.coordination === "gossip" });
  };
  const result = await world.finish(
    schedule!(oneOrList(requests), work, {
      retry,
      maxWait: retry ? "12s" : undefined,
      ttl: `${RESERVATION_TTL_MS}ms`,
    }),
  );
  session.reportResult(name, result);

  if (result.allowed) return;

  // A turn in a queue is always later than `maxWait`, so such a denial is not judged. The store may still record it.
  if (unitsAhead(model, requests) > 0) {
    for (const target of model.openTargets(requests)) {
      recordChoice(target, { isSure: false, holdsPermits: true });
    }
    return;
  }

  const { slotOf } = kind;
  const goesSlotBySlot = slotOf !== undefined && !retry;
  take(
    model,
    goesSlotBySlot ? askedAcrossSlots(model, requests, slotOf) : requests,
    result,
    options,
  );
}
