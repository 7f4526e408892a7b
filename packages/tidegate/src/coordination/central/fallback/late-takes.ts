// Ends the reservations that a shared store may have granted after their timeout. Their caller got the fallback's
// answer instead, and so will never release the units or permits that the store holds for it.
//
// A reservation is made by a take command, and ended by a settlement. If the take's answer arrives late, it is settled
// at once. If the answer never arrives, LateTakes tries to settle it once a second, until the store is back.

import type { Decision } from "../../../decisions/decision.ts";
import { withoutUnit } from "../../../ports/parts.ts";
import type { HeldCommand, TakeCommand } from "../../../ports/store.ts";
import { type InternalTelemetry, reportCrossed } from "../../../ports/telemetry.ts";
import { BACKGROUND, type Timer } from "../../../ports/timer.ts";

const RETRY_MS = 1_000;
/** More takes than can be in flight when a connection is lost. */
const MAX_TAKES = 5_000;

type SendSettlement = (command: HeldCommand) => Promise<unknown>;

export class LateTakes {
  /** The takes without an answer, each with a function that cancels its next try. */
  readonly #unanswered = new Map<TakeCommand, () => void>();
  readonly #timer: Timer;
  readonly #send: SendSettlement;

  constructor(timer: Timer, send: SendSettlement) {
    this.#timer = timer;
    this.#send = send;
  }

  /** Records a take that got no answer. Unless it is deleted, all its units are given back. */
  add(take: TakeCommand): void {
    if (!isAbandoned(take) || this.#unanswered.size >= MAX_TAKES) return;

    this.#settleLater(take, ttlUsOf(take) / 1_000);
  }

  /** Call it when the store has answered a take after all. */
  delete(take: TakeCommand): void {
    const cancelNextTry = this.#unanswered.get(take);
    cancelNextTry?.();
    this.#unanswered.delete(take);
  }

  stop(): void {
    for (const cancelNextTry of this.#unanswered.values()) cancelNextTry();
    this.#unanswered.clear();
  }

  /** @param leftMs the time until the reservation expires by itself. */
  #settleLater(take: TakeCommand, leftMs: number): void {
    const trySettle = async () => {
      const outcome = await this.#send(buildSettlement(take, { used: 0 })).catch(() => undefined);

      const wasStillUnanswered = this.#unanswered.delete(take);
      if (outcome === undefined && wasStillUnanswered && leftMs > RETRY_MS) {
        this.#settleLater(take, leftMs - RETRY_MS);
      }
    };
    this.#unanswered.set(take, this.#timer.after(RETRY_MS, trySettle, BACKGROUND));
  }
}

/** Returns the command that ends a take that the store has allowed too late; undefined if it needs none. */
export function settlementOfLateTake(
  take: TakeCommand,
  { wasDenied }: { readonly wasDenied: boolean },
): HeldCommand | undefined {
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

/** If the caller chose the id of a take, a retry with that id may still get the answer. Any other take is abandoned. */
function isAbandoned(take: TakeCommand): boolean {
  return take.record?.fresh === true || holdsAbandonedPermit(take);
}

/** Whether a take asks for the permit of a concurrency limit, and its caller will never repeat it. */
function holdsAbandonedPermit({ isOnce, permit, parts }: TakeCommand): boolean {
  return isOnce === true && permit !== undefined && parts.some(({ policy }) => policy.hasPermits);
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
