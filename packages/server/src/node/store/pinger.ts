// Sends pings to a store, one at a time, and reports their outcomes. A slow ping has two: its timeout, and later its
// answer. So a store counts as reachable again as soon as it answers.

import type { Timers } from "tidegate-control/base";

/** A ping without an answer marks the store as unavailable after this time. */
const PING_TIMEOUT_MS = 1_000;
/** After this time, we stop waiting for that answer and send the next ping. */
const PING_ABANDONED_MS = 5_000;

/** Resolves if the store can decide requests; rejects otherwise. */
export type Ping = () => Promise<void>;

export interface PingOutcome {
  readonly state: "reachable" | "unavailable";
  /** The error, if the store is unavailable. */
  readonly cause?: unknown;
}

export class Pinger {
  readonly #ping: Ping;
  readonly #timers: Timers;
  readonly #report: (outcome: PingOutcome) => void;
  #last = { id: 0, sentMs: 0 };
  /** The result of the last ping, while the store has not answered it. */
  #inFlight: Promise<boolean> | undefined;

  constructor(ping: Ping, timers: Timers, report: (outcome: PingOutcome) => void) {
    this.#ping = ping;
    this.#timers = timers;
    this.#report = report;
  }

  get lastSentMs(): number {
    return this.#last.sentMs;
  }

  /** Sends a ping, or joins the one in flight. Resolves to whether the store answers in time. */
  check(): Promise<boolean> {
    const nowMs = this.#timers.now();
    const isAbandoned = nowMs - this.#last.sentMs >= PING_ABANDONED_MS;
    if (this.#inFlight !== undefined && !isAbandoned) return this.#inFlight;

    this.#last = { id: this.#last.id + 1, sentMs: nowMs };
    this.#inFlight = this.#withTimeout(this.#send(this.#last.id));
    return this.#inFlight;
  }

  async #send(id: number): Promise<boolean> {
    let outcome: PingOutcome = { state: "reachable" };
    try {
      await this.#ping();
    } catch (cause) {
      outcome = { state: "unavailable", cause };
    }

    // The outcome of an abandoned ping is out of date.
    if (id === this.#last.id) {
      this.#inFlight = undefined;
      this.#report(outcome);
    }
    return outcome.state === "reachable";
  }

  #withTimeout(answer: Promise<boolean>): Promise<boolean> {
    return new Promise((resolve) => {
      const giveUp = () => {
        const cause = new Error(`no answer within ${PING_TIMEOUT_MS} ms`);
        this.#report({ state: "unavailable", cause });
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
}
