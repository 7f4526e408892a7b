// A take is the command that charges a request, and it may leave a *reservation* in the shared store: held units, or
// the permit of a concurrency limit. If the take gets no answer, that reservation may exist and nobody will end it.
// So this file tries once a second to settle it at no cost, until the store answers or the reservation has expired.
// The take may still be on its way then, so that settlement leaves a tombstone for it (stores/tombstones.ts).

import type { HeldCommand, TakeCommand } from "../../../ports/store.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import type { GuardContext } from "../guard-context.ts";

const RETRY_MS = 1_000;
/** Bounds the memory. It is more than the takes that can be in flight when a connection is lost. */
const MAX_UNANSWERED = 5_000;

type SendSettlement = (command: HeldCommand) => Promise<unknown>;

export class SettlementRetries {
  /** The takes without an answer, each with a function that cancels the next try to settle it. */
  readonly #unanswered = new Map<TakeCommand, () => void>();
  readonly #context: GuardContext;
  readonly #sendSettlement: SendSettlement;

  /** @param sendSettlement must have a timeout, and reject while the store is down. */
  constructor(context: GuardContext, sendSettlement: SendSettlement) {
    this.#context = context;
    this.#sendSettlement = sendSettlement;
  }

  /** If it cannot be retried, the reservation is left to expire. */
  start(take: TakeCommand): void {
    const canUseTimers = this.#context.isAttached() && !this.#context.store.isServerless;
    if (canUseTimers && this.#unanswered.size < MAX_UNANSWERED) {
      this.#settleLater(take, ttlUsOf(take) / 1_000);
    }
  }

  cancel(take: TakeCommand): void {
    const cancelNextTry = this.#unanswered.get(take);
    cancelNextTry?.();
    this.#unanswered.delete(take);
  }

  cancelAll(): void {
    for (const cancelNextTry of this.#unanswered.values()) cancelNextTry();
    this.#unanswered.clear();
  }

  /** @param leftMs the time until the reservation expires by itself. */
  #settleLater(take: TakeCommand, leftMs: number): void {
    const trySettle = () => this.#trySettle(take, leftMs);
    this.#unanswered.set(take, this.#context.timer.after(RETRY_MS, trySettle, BACKGROUND));
  }

  async #trySettle(take: TakeCommand, leftMs: number): Promise<void> {
    const settlement = { ...buildSettlement(take, { used: 0 }), mayOvertake: true };
    const outcome = await this.#sendSettlement(settlement).catch(() => undefined);

    // Meanwhile, the take may have got its answer, or the limiter may have closed.
    if (!this.#unanswered.has(take)) return;

    const isFinished = outcome !== undefined || leftMs <= RETRY_MS;
    if (isFinished) this.#unanswered.delete(take);
    else this.#settleLater(take, leftMs - RETRY_MS);
  }
}

/** Without a record, the reservation is a permit, which expires after the window of its limit. */
function ttlUsOf({ record, parts }: TakeCommand): number {
  if (record !== undefined) return record.ttlUs;

  const limits = parts.flatMap(({ policy }) => policy.limits);
  return Math.max(...limits.map(({ windowUs }) => windowUs));
}

/** The take must have a record or a permit. `used` is its true cost; undefined keeps the estimate. */
export function buildSettlement(
  take: Pick<TakeCommand, "parts" | "record" | "permit">,
  { used }: { used: number | undefined },
): HeldCommand {
  const id = take.record?.id ?? take.permit!;
  return { kind: "settle", parts: take.parts.map((part) => ({ ...part, used })), id };
}
