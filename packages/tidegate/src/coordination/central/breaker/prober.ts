// Sends the probes of an open circuit breaker. A probe is a ping with a timeout. If the probe times out, its ping goes
// on, and the late result shows whether the server is slow or down.
//
// Pings must not pile up: an application's Redis client may queue all commands during an outage, and send them when it
// is over. So once eight pings are unanswered, only one probe in sixty is sent, about one every half minute. It cannot
// be none, because those eight may be lost for good.

import { reasonOf } from "../../../errors.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import type { Timing } from "../queue/cohort-context.ts";
import { type TimedCall, withinTimeout } from "../queue/timed-call.ts";
import { NoAnswerError } from "../queue/timeout.ts";

const MAX_UNANSWERED_PINGS = 8;
/** With that many pings unanswered, only one probe in this many is sent. */
const THROTTLED_ONE_IN = 60;

const CANCELLED = /* @__PURE__ */ new Error("the probe was cancelled");

interface ProbeTarget {
  readonly server: string;
  readonly timeoutMs: number;
}

interface ProberOptions extends Timing {
  readonly store: Pick<StoreConnection, "connecting" | "ping">;
}

interface ProbeListener {
  probeStarted(): void;
  probeSucceeded(): void;
  /** @param reason undefined after a timeout, because the reason is unknown until the ping ends. */
  probeFailed(reason: string | undefined): void;
  /** Each ping ends with one of these two, possibly long after its probe has failed. */
  pingAnswered(startedAtUs: number): void;
  pingFailed(reason: string): void;
}

export class Prober {
  readonly #target: ProbeTarget;
  readonly #options: ProberOptions;
  readonly #listener: ProbeListener;
  #cancelTimer: (() => void) | undefined;
  #latestProbe: TimedCall<void> | undefined;
  /** Increases with each cancel(), so that a probe can see whether its result still counts. */
  #generation = 0;
  #unansweredPings = 0;
  #skippedInARow = 0;
  #isStopped = false;

  constructor(target: ProbeTarget, options: ProberOptions, listener: ProbeListener) {
    this.#target = target;
    this.#options = options;
    this.#listener = listener;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Plans a probe. It replaces one that is planned or in flight. */
  probeAfter(delayMs: number): void {
    if (this.#isStopped) return;
    this.cancel();
    this.#cancelTimer = this.#options.timer.after(delayMs, () => this.#probe(), BACKGROUND);
  }

  /** Sends the planned probe without waiting for its timer. */
  probeNow(): void {
    if (this.#isStopped) return;
    this.cancel();
    this.#probe();
  }

  /** Drops the probe that is planned or in flight. It reports no result, but its ping goes on. */
  cancel(): void {
    this.#generation += 1;
    this.#cancelTimer?.();
    this.#latestProbe?.end(CANCELLED);
  }

  /** Ends the probe in flight, and sends no further ones. */
  stop(): void {
    this.#isStopped = true;
    this.cancel();
  }

  async #probe(): Promise<void> {
    const generation = this.#generation;
    const isCancelled = () => generation !== this.#generation;
    this.#listener.probeStarted();

    const isThrottled = this.#unansweredPings >= MAX_UNANSWERED_PINGS;
    if (isThrottled && this.#skippedInARow < THROTTLED_ONE_IN - 1) {
      this.#skippedInARow += 1;
      this.#listener.probeFailed(`no answer to ${this.#unansweredPings} probes yet`);
      return;
    }
    this.#skippedInARow = 0;

    try {
      // The time to connect does not count against the timeout.
      const connecting = this.#options.store.connecting();
      if (connecting !== undefined) await connecting;
      if (isCancelled()) return;

      this.#latestProbe = withinTimeout(this.#target.timeoutMs, this.#options, () => this.#ping());
      await this.#latestProbe.answer;
    } catch (error) {
      const reason = error instanceof NoAnswerError ? undefined : reasonOf(error);
      if (!isCancelled()) this.#listener.probeFailed(reason);
      return;
    }

    if (!isCancelled()) this.#listener.probeSucceeded();
  }

  async #ping(): Promise<void> {
    const { clock, store } = this.#options;
    const startedAtUs = clock.now();

    this.#unansweredPings += 1;
    try {
      await store.ping(this.#target.server);
    } catch (error) {
      this.#listener.pingFailed(reasonOf(error));
      throw error;
    } finally {
      this.#unansweredPings -= 1;
    }

    this.#listener.pingAnswered(startedAtUs);
  }
}
