// Checks from outside that the permits of a concurrency limit never exceed it. A permit counts from its grant until its
// release is sent, or its ttl may have ended. The store starts the ttl at some time after the request, so the time of
// the request gives a safe bound. All times are those of performance.now().

import assert from "node:assert/strict";

/** Tolerance for adjustments of the system clock, in milliseconds. */
const CLOCK_TOLERANCE_MS = 10;

/** One held permit. In its methods, `held` is the store's answer: whether it still had the permit. */
export interface Hold {
  /** Records the result of an extension that was requested at `askedMs`. Throws if the permit was lost too early. */
  extended(held: boolean, askedMs: number): void;
  /** Records that the permit is about to be released. */
  ending(): void;
  /** Records the result of the release. Throws if the permit was lost too early. */
  ended(held: boolean): void;
}

/** The permits of one key. At most `limit` units may be held at once. */
export class Holds {
  readonly #limit: number;
  readonly #ttlMs: number;
  readonly #holds = new Set<{ readonly cost: number; untilMs: number }>();

  constructor(limit: number, ttlMs: number) {
    this.#limit = limit;
    this.#ttlMs = ttlMs;
  }

  /** Records a permit that was requested at `askedMs`. Throws if the limit is exceeded. */
  begin(cost: number, askedMs: number): Hold {
    const hold = { cost, untilMs: this.#earliestExpiryMs(askedMs) };
    this.#holds.add(hold);
    this.#assertWithinLimit();

    const assertNotLostEarly = (held: boolean) => {
      const earlyMs = Math.ceil(hold.untilMs - performance.now());
      assert.ok(held || earlyMs <= 0, `a permit was lost ${earlyMs} ms before its ttl ended`);
    };
    return {
      extended: (held, askedAgainMs) => {
        assertNotLostEarly(held);
        if (held) hold.untilMs = this.#earliestExpiryMs(askedAgainMs);
        this.#assertWithinLimit();
      },
      ending: () => this.#holds.delete(hold),
      ended: assertNotLostEarly,
    };
  }

  #earliestExpiryMs(askedMs: number): number {
    return askedMs + this.#ttlMs - CLOCK_TOLERANCE_MS;
  }

  #assertWithinLimit(): void {
    const now = performance.now();
    let units = 0;
    for (const { cost, untilMs } of this.#holds) if (untilMs > now) units += cost;
    assert.ok(units <= this.#limit, `${units} of ${this.#limit} units are held at once`);
  }
}
