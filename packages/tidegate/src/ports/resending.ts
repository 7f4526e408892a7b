// Settlements that are repeated until a shared store has them.

import type { Decision } from "../decision.ts";
import type { Held, Settlement } from "../limiter.ts";
import type { Policy } from "../policy/policy.ts";
import type { Clock } from "./clock.ts";
import type { Warning } from "./telemetry.ts";
import type { Timer } from "./timer.ts";

/** The parts of a settlement without an answer, and a function that combines their decisions. */
export interface Unanswered {
  readonly parts: readonly { policy: Policy; key: string; decision: Decision | undefined }[];
  decide(): Decision;
}

export interface ResenderOptions {
  readonly timer: Timer;
  readonly clock: Clock;
  readonly warn: (warning: Warning) => void;
  readonly maxBytes?: number | undefined;
}

export interface SettlementSender {
  /**
   * Sends a settlement; or the one of this reservation that waits, because the first one counts. If that fails with
   * STORE_UNAVAILABLE, it is repeated in the background, and its parts get decisions without a count.
   * @throws TidegateError STORE_UNAVAILABLE if there is no room to keep it.
   */
  settle(
    held: Held,
    send: () => Settlement | Promise<Settlement>,
    unanswered: Unanswered,
  ): Settlement | Promise<Settlement>;
  /** Tries a last time. */
  close(): Promise<void>;
}
