// Holds back the requests of one client, as a long network path would, and counts how many of its calls overlap.
//
// With a fixed delay, that count would measure the machine: a busy client that sends a call every 35 ms never has four
// in flight within 100 ms. So a request waits until the client has stopped sending, and until all its jobs exist.

import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";

/** After this long without a further request, we assume that the client is waiting for its answers. */
const QUIET_MS = 100;

export class GatheredPath {
  #requestsSeen = 0;
  #inFlight = 0;
  #mostInFlight = 0;
  #setUp: Promise<unknown> = Promise.resolve();

  /** The largest number of calls of `reserve` that were held back at one time. */
  get mostInFlight(): number {
    return this.#mostInFlight;
  }

  /** Lets no request pass until `setUp` has ended. */
  blockUntil(setUp: Promise<unknown>): void {
    this.#setUp = Promise.allSettled([setUp]);
  }

  /** Resolves when the request may go on. Its body is a batch, which can hold several calls. */
  async delay(body: string): Promise<void> {
    const calls = body.match(/"method":"reserve"/g)?.length ?? 0;
    this.#requestsSeen += 1;
    this.#inFlight += calls;
    this.#mostInFlight = Math.max(this.#mostInFlight, this.#inFlight);

    await this.#setUp;
    await this.#waitForQuiet();
    this.#inFlight -= calls;
  }

  async #waitForQuiet(): Promise<void> {
    let seenBefore: number;
    do {
      seenBefore = this.#requestsSeen;
      await new Promise<void>((resolve) => systemTimer.after(QUIET_MS, resolve));
    } while (this.#requestsSeen > seenBefore);
  }
}
