// Runs the attempts to prepare a connection, one after the other, and bounds the time that calls wait for them.
// readiness.ts decides when an attempt is needed, and what it does.

import { isBug } from "../../errors.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { storeUnavailable } from "./faults.ts";
import { CALL_TIMEOUT_MS, CONNECTING_MS } from "./timeouts.ts";

export interface Attempt {
  /** False only for the very first attempt of a store. */
  readonly isRepeat: boolean;
  /** Reports that the connection works. The attempt may go on to prepare more, but being slow no longer fails it. */
  onConnected(): void;
}

export class Connecting {
  /** Settles when the attempts have ended. Undefined after that, and before the first begin(). */
  pending: Promise<void> | undefined;
  hasBegun = false;

  readonly #prepare: (attempt: Attempt) => Promise<void>;
  readonly #timer: Timer;
  readonly #isCluster: boolean;
  #needsAttempt = false;

  constructor(prepare: (attempt: Attempt) => Promise<void>, timer: Timer, isCluster: boolean) {
    this.#prepare = prepare;
    this.#timer = timer;
    this.#isCluster = isCluster;
  }

  /** Begins an attempt. If one is in flight, its connection may be gone already, so another follows it. */
  begin(): void {
    this.#needsAttempt = true;
    if (this.pending !== undefined) return;

    this.pending = this.#runAttempts({ isStart: !this.hasBegun });
    // If no call waits for it, a failure must not become an unhandled rejection.
    this.pending.catch(() => undefined);
    this.hasBegun = true;
  }

  async #runAttempts({ isStart }: { isStart: boolean }): Promise<void> {
    let failure: unknown;
    let waitedMs = 0;

    while (this.#needsAttempt && waitedMs < CONNECTING_MS) {
      this.#needsAttempt = false;

      /** Undefined until the attempt has connected or failed. */
      let result: { readonly error: unknown } | undefined;
      const setResult = (error?: unknown) => {
        result = { error };
      };
      const isRepeat = !isStart || waitedMs > 0;
      const prepared = this.#prepare({ isRepeat, onConnected: setResult }).catch(setResult);

      // An attempt gets the time of one call. Only at the start of the store does a slow one get more.
      do {
        // This timer starts after that of the attempt's ping. So the ping fails first, and its error has the reason.
        await waitAtMost(CALL_TIMEOUT_MS, this.#timer, prepared);
        waitedMs += CALL_TIMEOUT_MS;
      } while (!result && isStart && !this.#needsAttempt && waitedMs < CONNECTING_MS);

      failure = result ? result.error : new Error(`no connection within ${waitedMs} ms`);
    }
    this.pending = undefined;

    if (isBug(failure)) throw failure;
    // After the start, a failure may concern only one shard. So the calls go ahead, and each finds out for itself.
    if (failure !== undefined && isStart) throw storeUnavailable(failure, this.#isCluster);
  }
}
