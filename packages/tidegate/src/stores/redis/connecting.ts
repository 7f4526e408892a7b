// The time in which calls wait for a connection, before their timeout begins: at the start, after the server has
// closed a working connection, and after this process was frozen. None of these is an outage.

import { isBug } from "../../errors.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { CALL_TIMEOUT_MS } from "./connection/open-ioredis.ts";
import { storeUnavailable } from "./faults.ts";

/**
 * The longest wait. The first connection to a distant server takes about ten round trips. And a process may wake with
 * a connection that is dead, and only find that out by its first attempt.
 */
export const CONNECTING_MS = 3 * CALL_TIMEOUT_MS;

/** Opens or tests the connection. Calls `works` as soon as it does, and may then prepare more. It may be repeated. */
type Open = (isAgain: boolean, works: () => void) => Promise<void>;

export class Connecting {
  /** Settles when the attempts have ended. Undefined after that, and before `begin`. */
  pending: Promise<void> | undefined;
  hasBegun = false;
  readonly #open: Open;
  readonly #isCluster: boolean;
  readonly #timer: Timer;
  #wasInterrupted = false;

  constructor(open: Open, timer: Timer, isCluster: boolean) {
    this.#isCluster = isCluster;
    this.#open = open;
    this.#timer = timer;
  }

  /** Begins an attempt. If one is in flight, another follows it. */
  begin(): void {
    this.#wasInterrupted = true;
    if (this.pending !== undefined) return;
    this.pending = this.#connect(this.hasBegun);
    this.pending.catch(() => undefined);
    this.hasBegun = true;
  }

  async #connect(isAgain: boolean): Promise<void> {
    let failure: unknown;
    for (let waitedMs = 0; waitedMs < CONNECTING_MS && this.#wasInterrupted; ) {
      this.#wasInterrupted = false;
      let result: { readonly error: unknown } | undefined;
      const end = (error?: unknown) => {
        result = { error };
      };
      const opened = this.#open(isAgain || waitedMs > 0, end).catch(end);
      do {
        // Begins after the ping's own timeout, whose error has the reason.
        await waitAtMost(CALL_TIMEOUT_MS, this.#timer, opened);
        waitedMs += CALL_TIMEOUT_MS;
      } while (!result && !isAgain && !this.#wasInterrupted && waitedMs < CONNECTING_MS);
      failure = result ? result.error : new Error(`no connection within ${waitedMs} ms`);
    }
    this.pending = undefined;
    if (isBug(failure)) throw failure;
    // Later failures may be those of one shard. The calls find that out themselves.
    if (failure !== undefined && !isAgain) throw storeUnavailable(failure, this.#isCluster);
  }
}
