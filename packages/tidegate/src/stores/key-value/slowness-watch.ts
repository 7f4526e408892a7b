// Warns if checks keep waiting beyond their timeout, because every round trip takes longer than that. While answers
// keep arriving, a slow database looks like a queue in the driver's pool. The checks must then wait, or a flood would
// switch its own limit off. So none of them times out, and the limiter itself would report nothing.

import { SECOND_US } from "../../platform/time-units.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import { timeoutMsOf } from "../rows/row-calls.ts";
import type { CallWaits, WaitingCall } from "./call-waits.ts";
import type { StoreWarnings } from "./store-warnings.ts";

/** A stall of the process or a short burst delays only the round trips of one moment. */
const MIN_SLOW_US = SECOND_US;

interface WatchSources {
  readonly clock: SteadyClock;
  readonly waits: CallWaits;
  readonly warnings: StoreWarnings;
}

export class SlownessWatch {
  readonly #sources: WatchSources;
  /** Set while all round trips exceed the timeout of a check. Other calls, such as heartbeats, have longer ones. */
  #slow: { readonly since: number; readonly timeoutMs: number } | undefined;

  constructor(sources: WatchSources) {
    this.#sources = sources;
  }

  recordRoundTrip(startedAt: number, batch: readonly WaitingCall[]): void {
    const { clock, waits, warnings } = this.#sources;
    const now = clock.steady();
    const tookMs = (now - startedAt) / 1_000;
    if (this.#slow !== undefined && tookMs <= this.#slow.timeoutMs) this.#slow = undefined;

    const overdue = batch.find(
      (waiting) => tookMs > timeoutMsOf(waiting.call) && !waits.isLate(waiting),
    );
    if (overdue === undefined) return;

    this.#slow ??= { since: now, timeoutMs: timeoutMsOf(overdue.call) };
    if (now - this.#slow.since >= MIN_SLOW_US)
      warnings.warnOfSlowness(Math.round(tookMs), this.#slow.timeoutMs);
  }
}
