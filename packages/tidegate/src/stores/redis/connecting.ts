// Runs the attempts to prepare a connection, one after the other, and bounds the time that calls wait for them.
// readiness.ts decides when an attempt is needed, and what it does.
//
// The calls wait in *rounds*. A round ends with its attempt, or after the timeout of one call. Another round follows if
// - begin() was called meanwhile, so that a new attempt is needed; or
// - the store is starting, and its attempt is still connecting, as to a distant server.

import { isBug } from "../../errors.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { storeUnavailable } from "./faults.ts";
import { CALL_TIMEOUT_MS, CONNECTING_MS } from "./timeouts.ts";

const MAX_ROUNDS = CONNECTING_MS / CALL_TIMEOUT_MS;

/** One attempt. It calls `onConnected` once the connection works. Its steps after that may be slow without failing. */
type Prepare = (onConnected: () => void) => Promise<void>;

interface ConnectingOptions {
  /** The very first attempt of a store. */
  readonly connect: Prepare;
  /** Every later attempt. */
  readonly reconnect: Prepare;
  readonly timer: Timer;
  /** Only for the advice in an error. */
  readonly isCluster: boolean;
}

export class Connecting {
  /** Settles when the rounds have ended. Undefined after that, and before the first begin(). */
  pending: Promise<void> | undefined;
  /** Whether begin() was ever called. */
  hasBegun = false;

  readonly #options: ConnectingOptions;
  /** Whether begin() was called during the present attempt. */
  #needsNewAttempt = false;

  constructor(options: ConnectingOptions) {
    this.#options = options;
  }

  /** Begins an attempt. If one is in flight, its connection may be gone already, so another follows it. */
  begin(): void {
    if (this.pending !== undefined) {
      this.#needsNewAttempt = true;
      return;
    }

    this.pending = this.#runRounds({ isStoreStarting: !this.hasBegun });
    // If no call waits for it, a failure must not become an unhandled rejection.
    this.pending.catch(() => undefined);
    this.hasBegun = true;
  }

  async #runRounds({ isStoreStarting }: { isStoreStarting: boolean }): Promise<void> {
    const { connect, reconnect, timer, isCluster } = this.#options;
    let attempt = this.#beginAttempt(isStoreStarting ? connect : reconnect);
    let rounds = 0;

    while (true) {
      // An attempt sends a ping (readiness.ts), whose timeout is as long as this one but began earlier. So a silent
      // server fails the attempt first, with an error that has the reason.
      await waitAtMost(scaleTimeout(CALL_TIMEOUT_MS), timer, attempt.ended);
      rounds += 1;

      const needsAnotherRound = this.#needsNewAttempt || (isStoreStarting && attempt.isConnecting);
      if (!needsAnotherRound || rounds === MAX_ROUNDS) break;
      if (this.#needsNewAttempt) attempt = this.#beginAttempt(reconnect);
    }
    this.pending = undefined;

    const failure = attempt.isConnecting
      ? new Error(`no connection within ${rounds * CALL_TIMEOUT_MS} ms`)
      : attempt.error;
    if (isBug(failure)) throw failure;
    // After the start, a failure may concern only one shard. So the calls go ahead, and each finds out for itself.
    if (failure !== undefined && isStoreStarting) throw storeUnavailable(failure, isCluster);
  }

  #beginAttempt(prepare: Prepare): Attempt {
    this.#needsNewAttempt = false;
    return new Attempt(prepare);
  }
}

class Attempt {
  /** Resolves when the attempt has ended, even if it has failed. */
  readonly ended: Promise<void>;
  /** True until it has connected or failed. */
  isConnecting = true;
  /** Undefined unless it has failed. That can also happen after it has connected. */
  error: unknown;

  constructor(prepare: Prepare) {
    const onConnected = () => {
      this.isConnecting = false;
    };
    this.ended = prepare(onConnected).catch((error) => {
      this.isConnecting = false;
      this.error = error;
    });
  }
}
