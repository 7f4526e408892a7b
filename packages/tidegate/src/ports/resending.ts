// Settlements that are sent again if their store is unavailable.

import type { Decision } from "../decision.ts";
import type { Held, Settlement } from "../limiter.ts";
import type { Clock } from "./clock.ts";
import type { Warning } from "./telemetry.ts";
import type { Timer } from "./timer.ts";

export interface ResenderOptions {
  readonly timer: Timer;
  readonly clock: Clock;
  readonly warn: (warning: Warning) => void;
  readonly maxBytes?: number | undefined;
}

export interface SettlementSender {
  /**
   * Sends a settlement; or the one of this reservation that waits, because the first one counts. If that fails with
   * STORE_UNAVAILABLE, it is repeated in the background, and `unanswered` gives the decision.
   * @throws TidegateError STORE_UNAVAILABLE if there is no room to keep it.
   */
  settle(
    held: Held,
    send: () => Settlement | Promise<Settlement>,
    unanswered: () => Decision,
  ): Settlement | Promise<Settlement>;
  /** Tries a last time. */
  close(): Promise<void>;
}
