// Pings the store regularly, so that readiness and the log can show whether it answers. No request waits for a ping.

import { reasonOf } from "tidegate/internal/options";
import type { Timers } from "tidegate-control/base";

export const PING_EVERY_MS = 1_000;
/** A ping without an answer marks the store as unavailable after this time. */
export const PING_TIMEOUT_MS = 1_000;
/** After this time, we stop waiting for that answer and send the next ping. */
const PING_ABANDONED_MS = 5_000;
/** The interval while Redis answers a poller. Polls only read, so they would miss a Redis that is full. */
const POLLED_PING_EVERY_MS = 10_000;

/** Matches codes such as WRONGPASS, OOM or TLS, but not those of the network, such as ECONNRESET. */
const REPLY_CODE = /\b(?!E[A-Z]{3})[A-Z]{3,}\b/;

/** "unknown" until the first ping succeeds, fails or times out. */
export type StoreState = "unknown" | "reachable" | "unavailable";

interface PingOptions {
  /** Resolves if the store can decide requests; rejects otherwise. */
  readonly ping: () => Promise<void>;
  /** Called for each change of state, and once for each further reply code of an outage, with the ping's error. */
  readonly changed: (state: StoreState, cause: unknown) => void;
}

/** Another part of the node that calls the store regularly. */
interface Poller {
  readonly answeredAtMs: number;
}

export class StoreWatch {
  readonly #timers: Timers;
  /** Undefined before start() and after stop(). */
  #running:
    | { readonly changed: PingOptions["changed"]; readonly stopTimer: () => void }
    | undefined;
  /** Undefined before start(). It stays after stop(), so that a caller can still check the store. */
  #ping: PingOptions["ping"] | undefined;
  #poller: Poller | undefined;

  #state: StoreState = "unknown";
  #since = "";
  #reason: string | undefined;
  /** The reply codes that were reported since the last change of state. Undefined stands for all without a code. */
  readonly #reportedCodes = new Set<string | undefined>();

  #lastPing = { id: 0, sentMs: 0 };
  /** The result of the last ping, while the store has not answered it. */
  #inFlight: Promise<boolean> | undefined;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  get state(): StoreState {
    return this.#state;
  }

  /** The time of the last change of state. */
  get since(): string {
    return this.#since;
  }

  /** Why the last ping failed; undefined if it succeeded. */
  get reason(): string | undefined {
    return this.#reason;
  }

  /** Sends the first ping at once. This is apart from the constructor, because the pinged limiter reports to us. */
  start({ ping, changed }: PingOptions): void {
    this.#ping = ping;
    this.#since = this.#timers.timestamp();
    const stopTimer = this.#timers.every(PING_EVERY_MS, () => this.#checkIfDue());
    this.#running = { changed, stopTimer };
    this.check();
  }

  stop(): void {
    this.#running?.stopTimer();
    this.#running = undefined;
  }

  /** Sends fewer pings for as long as the store answers the poller. */
  relyOn(poller: Poller): void {
    this.#poller = poller;
  }

  /** Sends a ping, or joins the one in flight. Resolves to whether the store answers in time; false before start(). */
  check(): Promise<boolean> {
    if (this.#ping === undefined) return Promise.resolve(false);

    const nowMs = this.#timers.now();
    const isAbandoned = nowMs - this.#lastPing.sentMs >= PING_ABANDONED_MS;
    if (this.#inFlight !== undefined && !isAbandoned) return this.#inFlight;

    this.#lastPing = { id: this.#lastPing.id + 1, sentMs: nowMs };
    this.#inFlight = this.#withTimeout(this.#send(this.#ping, this.#lastPing.id));
    return this.#inFlight;
  }

  #checkIfDue(): void {
    const nowMs = this.#timers.now();
    const answersPolls =
      this.#poller !== undefined && nowMs - this.#poller.answeredAtMs < PING_EVERY_MS;
    const isPingRecent = nowMs - this.#lastPing.sentMs < POLLED_PING_EVERY_MS;
    const maySkip = answersPolls && isPingRecent && this.#state === "reachable";
    if (!maySkip) this.check();
  }

  async #send(ping: PingOptions["ping"], id: number): Promise<boolean> {
    let state: StoreState = "reachable";
    let cause: unknown;
    try {
      await ping();
    } catch (error) {
      state = "unavailable";
      cause = error;
    }

    // The result of an abandoned ping is out of date.
    if (id === this.#lastPing.id) {
      this.#inFlight = undefined;
      this.#record(state, cause);
    }
    return state === "reachable";
  }

  #withTimeout(answer: Promise<boolean>): Promise<boolean> {
    return new Promise((resolve) => {
      const giveUp = () => {
        this.#record("unavailable", new Error(`no answer within ${PING_TIMEOUT_MS} ms`));
        resolve(false);
      };

      // After a pause of the process, the timeout fires before the answer in the socket is read. So wait once more.
      let cancelTimer = this.#timers.after(PING_TIMEOUT_MS, () => {
        cancelTimer = this.#timers.after(1, giveUp);
      });

      answer.then((isReachable) => {
        cancelTimer();
        resolve(isReachable);
      });
    });
  }

  #record(state: StoreState, cause: unknown): void {
    if (this.#running === undefined) return;

    this.#reason = state === "reachable" ? undefined : reasonOf(cause);
    if (state !== this.#state) {
      this.#state = state;
      this.#since = this.#timers.timestamp();
      this.#reportedCodes.clear();
    }

    const code = REPLY_CODE.exec(this.#reason ?? "")?.[0];
    if (this.#reportedCodes.has(code)) return;
    this.#reportedCodes.add(code);
    this.#running.changed(state, cause);
  }
}
