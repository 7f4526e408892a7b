// Cleans up after a take that the shared store has not answered in time. A take is the command that charges a request,
// and it may leave a *reservation* in the store: held units, or the permit of a concurrency limit. Its caller has got
// the fallback's answer instead, and so will never end that reservation with a settlement.
//
//   send() ──► timeout: giveUp() ──► the answer arrives after all: receiveLateAnswer() settles at once
//                     └────────────► no answer: a settlement is tried once a second, until the store is back

import { type Decision, withCrossed } from "../../../decisions/decision.ts";
import { OVERLOADED, POSTPONED } from "../../../errors.ts";
import { withoutUnit } from "../../../ports/parts.ts";
import type { HeldCommand, Outcome, TakeCommand } from "../../../ports/store.ts";
import { type InternalTelemetry, reportCrossed } from "../../../ports/telemetry.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import type { GuardContext } from "../guard-context.ts";

const RETRY_MS = 1_000;
/** Bounds the memory. It is more than the takes that can be in flight when a connection is lost. */
const MAX_UNANSWERED = 5_000;

type SendSettlement = (command: HeldCommand) => Promise<unknown>;

/** A take with its progress. Only LateTakes changes the two flags, which begin as false. */
export interface TrackedTake {
  readonly take: TakeCommand;
  /** Whether the store may have run it. */
  mayHaveRun: boolean;
  /** Whether its caller got a denial in place of the store's answer. */
  wasDenied: boolean;
}

export class LateTakes {
  /** The reservations without an answer, each with a function that cancels the next try to settle it. */
  readonly #unanswered = new Map<TakeCommand, () => void>();
  readonly #context: GuardContext;
  readonly #sendSettlement: SendSettlement;

  /** @param sendSettlement must have a timeout, and reject while the store is down. */
  constructor(context: GuardContext, sendSettlement: SendSettlement) {
    this.#context = context;
    this.#sendSettlement = sendSettlement;
  }

  /** Runs a take in the store, and tracks whether it may have left a reservation. */
  send(tracked: TrackedTake): Outcome | Promise<Outcome> {
    const { take } = tracked;
    tracked.mayHaveRun = true;
    const outcome = this.#context.store.run(take);

    const isReservation = take.record || take.permit;
    if (isReservation && outcome instanceof Promise) {
      // A busy store may turn the take away without running it, either before or after its timeout.
      outcome.catch((error) => {
        if (error !== OVERLOADED && error !== POSTPONED) return;
        tracked.mayHaveRun = false;
        this.#cancelSettlement(take);
      });
    }
    return outcome;
  }

  /** Records that the caller got `fallback` as its answer. Unless the store still answers, all units are given back. */
  giveUp(tracked: TrackedTake, fallback: Outcome): void {
    const { take, mayHaveRun } = tracked;
    tracked.wasDenied = !fallback.decision.allowed;

    const canUseTimers = this.#context.isAttached() && !this.#context.store.isServerless;
    const needsSettlement = mayHaveRun && isAbandoned(take);
    if (needsSettlement && canUseTimers && this.#unanswered.size < MAX_UNANSWERED) {
      this.#settleLater(take, ttlUsOf(take) / 1_000);
    }
  }

  /** The store's answer shows whether it has charged anything that must be reported and settled. */
  receiveLateAnswer(tracked: TrackedTake, { decision, decisions, receipts }: Outcome): void {
    const { store, telemetry } = this.#context;
    this.#cancelSettlement(tracked.take);
    for (const partDecision of decisions) reportCrossed(telemetry, partDecision ?? {});

    const hasCharged = receipts.some((receipt) => receipt !== undefined && receipt.cost > 0);
    if (!hasCharged) return;
    reportLateCharge(telemetry, withCrossed(decision));

    const settlement = settlementOfLateTake(tracked);
    if (settlement !== undefined) {
      // If this fails, the units return with time, and the permits when their ttl ends.
      Promise.resolve(store.run(settlement)).catch(() => undefined);
    }
  }

  stop(): void {
    for (const cancelNextTry of this.#unanswered.values()) cancelNextTry();
    this.#unanswered.clear();
  }

  /** @param leftMs the time until the reservation expires by itself. */
  #settleLater(take: TakeCommand, leftMs: number): void {
    const trySettle = async () => {
      const settlement = buildSettlement(take, { used: 0 });
      const outcome = await this.#sendSettlement(settlement).catch(() => undefined);

      // Meanwhile, the take may have got its answer, or the limiter may have closed.
      if (!this.#unanswered.has(take)) return;

      const isFinished = outcome !== undefined || leftMs <= RETRY_MS;
      if (isFinished) this.#unanswered.delete(take);
      else this.#settleLater(take, leftMs - RETRY_MS);
    };
    this.#unanswered.set(take, this.#context.timer.after(RETRY_MS, trySettle, BACKGROUND));
  }

  #cancelSettlement(take: TakeCommand): void {
    const cancelNextTry = this.#unanswered.get(take);
    cancelNextTry?.();
    this.#unanswered.delete(take);
  }
}

/** Returns the command that ends a take that the store has allowed too late; undefined if it needs none. */
function settlementOfLateTake({ take, wasDenied }: TrackedTake): HeldCommand | undefined {
  if (wasDenied) {
    // The caller has done no work, so all units go back.
    return isAbandoned(take) ? buildSettlement(take, { used: 0 }) : undefined;
  }

  // The fallback has allowed the work, so its estimated units stay charged. Only the permit must be released.
  return holdsAbandonedPermit(take) ? buildSettlement(take, { used: undefined }) : undefined;
}

/** Reports units that the store has charged after the timeout. */
export function reportLateCharge(
  telemetry: InternalTelemetry | undefined,
  decision: Decision,
): void {
  reportCrossed(telemetry, decision);
  telemetry?.answeredLate?.({ ...decision, policy: withoutUnit(decision.policy) });
}

/** Whether nobody else can end a take's reservation. A caller who chose the id could still retry, and settle it. */
function isAbandoned(take: TakeCommand): boolean {
  const hasGeneratedId = take.record?.fresh === true;
  return hasGeneratedId || holdsAbandonedPermit(take);
}

function holdsAbandonedPermit({ isOnce, permit, parts }: TakeCommand): boolean {
  const isNeverRetried = isOnce === true;
  return isNeverRetried && permit !== undefined && parts.some(({ policy }) => policy.hasPermits);
}

/** Without a record, the reservation is a permit, which expires after the window of its limit. */
function ttlUsOf({ record, parts }: TakeCommand): number {
  if (record !== undefined) return record.ttlUs;

  const limits = parts.flatMap(({ policy }) => policy.limits);
  return Math.max(...limits.map(({ windowUs }) => windowUs));
}

/** The take must have a record or a permit. `used` is its true cost; undefined keeps the estimate. */
function buildSettlement(take: TakeCommand, { used }: { used: number | undefined }): HeldCommand {
  const id = take.record?.id ?? take.permit!;
  return { kind: "settle", parts: take.parts.map((part) => ({ ...part, used })), id };
}
