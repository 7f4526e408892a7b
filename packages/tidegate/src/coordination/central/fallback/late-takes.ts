// Ends reservations that the store may have granted after their caller got another answer. Nobody else could: the
// caller believes that they hold nothing.

import type { Decision } from "../../../decisions/decision.ts";
import { withoutUnit } from "../../../ports/parts.ts";
import type { HeldCommand, TakeCommand } from "../../../ports/store.ts";
import { type InternalTelemetry, reportCrossed } from "../../../ports/telemetry.ts";
import { BACKGROUND, type Timer } from "../../../ports/timer.ts";

const PAUSE_MS = 1_000;
/** The maximum number of tracked takes. It exceeds the number that can be in flight when a connection is lost. */
const MAX_TAKES = 5_000;

export class LateTakes {
  /** The takes without an answer. Each has a function that cancels its next try. */
  readonly #unanswered = new Map<TakeCommand, () => void>();
  readonly #timer: Timer;
  readonly #send: (command: HeldCommand) => Promise<unknown>;

  constructor(timer: Timer, send: (command: HeldCommand) => Promise<unknown>) {
    this.#timer = timer;
    this.#send = send;
  }

  /** Records a take that got no answer. Unless the answer arrives late, it is settled to 0 once the store is back. */
  add(take: TakeCommand): void {
    // Leave a take alone if the caller chose its id, because a retry with that id may still get the answer.
    if (!(take.record?.fresh || holdsFreshPermit(take))) return;
    if (this.#unanswered.size >= MAX_TAKES) return;
    const limits = take.parts.flatMap(({ policy }) => policy.limits);
    const ttlUs = take.record?.ttlUs ?? Math.max(...limits.map(({ windowUs }) => windowUs));
    this.#plan(take, ttlUs / 1_000);
  }

  /** Returns the command that ends a take whose answer has arrived late; undefined if it needs none. */
  arrived(take: TakeCommand, wasDenied: boolean): HeldCommand | undefined {
    this.#unanswered.get(take)?.();
    this.#unanswered.delete(take);
    if (!holdsFreshPermit(take) && !(wasDenied && take.record?.fresh)) return undefined;
    return buildSettlement(take, wasDenied ? 0 : undefined);
  }

  stop(): void {
    for (const cancel of this.#unanswered.values()) cancel();
    this.#unanswered.clear();
  }

  #plan(take: TakeCommand, leftMs: number): void {
    const cancel = this.#timer.after(
      PAUSE_MS,
      async () => {
        const isSent = await this.#send(buildSettlement(take, 0)).catch(() => undefined);
        if (this.#unanswered.delete(take) && !isSent && leftMs > PAUSE_MS)
          this.#plan(take, leftMs - PAUSE_MS);
      },
      BACKGROUND,
    );
    this.#unanswered.set(take, cancel);
  }
}

function holdsFreshPermit({ isOnce, permit, parts }: TakeCommand): boolean {
  return !!isOnce && permit !== undefined && parts.some(({ policy }) => policy.hasPermits);
}

function buildSettlement({ parts, record, permit }: TakeCommand, used: 0 | undefined): HeldCommand {
  const id = record?.id ?? permit!;
  return { kind: "settle", parts: parts.map((part) => ({ ...part, used })), id };
}

/** Reports units that the store took after the timeout. */
export function reportLate(telemetry: InternalTelemetry | undefined, decision: Decision): void {
  reportCrossed(telemetry, decision);
  telemetry?.answeredLate?.({ ...decision, policy: withoutUnit(decision.policy) });
}
