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

/** The parts of a limiter that its SettlementSender uses. */
export interface ResenderOptions {
  /** Waits between two tries. */
  readonly timer: Timer;
  /** Measures the ttl, after which a settlement is given up. */
  readonly clock: Clock;
  /** Reports a settlement that is lost. */
  readonly warn: (warning: Warning) => void;
  /** The most memory for settlements that wait. */
  readonly maxBytes?: number | undefined;
}

/** Sends the settlements of a limiter, and repeats those that the store did not answer. */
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
