// A backend that takes time for each request, so that permits and reservations are held until their settlement.

import type { Limiter, Reservation } from "tidegate";
import { isUnavailable, type Random } from "tidegate/internal";
import type { CheckedBackend } from "../scenario/backend.ts";
import type { CheckedTraffic } from "../scenario/streams.ts";
import { createSeededRandom, STREAMS } from "./seeded-random.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** Standard deviation of the logarithm of a request's time. */
const SIGMA = 0.5;
const HOUR_MS = 3_600_000;

/** In a long outage, a node has no room for more settlements. Their estimates stay charged. */
function ignoreLoss(error: unknown): void {
  if (!isUnavailable(error)) throw error;
}

export class SimulatedBackend {
  readonly #options: CheckedBackend;
  readonly #time: VirtualTime;
  readonly #random: Random;

  constructor(options: CheckedBackend, time: VirtualTime, seed: number) {
    this.#options = options;
    this.#time = time;
    this.#random = createSeededRandom(seed, STREAMS.backend);
  }

  /** The `ttl` of reservations: longer than any work, and at most a day. */
  get ttl(): string {
    return `${Math.min(this.#options.longestUs / 1_000 + HOUR_MS, 24 * HOUR_MS)}ms`;
  }

  /**
   * Serves an allowed request after its delay, and settles it at the end. Returns the time of that end.
   * @param withLimiter calls back with the limiter, unless its node has crashed.
   */
  serve(
    reservation: Reservation,
    { used }: CheckedTraffic,
    withLimiter: (settle: (limiter: Limiter) => void) => void,
  ): number {
    const { latencyUs, longestUs } = this.#options;
    const workUs = Math.min(Math.round(latencyUs * this.#drawLatencyFactor()), longestUs);
    const endUs = this.#time.nowUs + 1_000 * reservation.delayMs + workUs;
    this.#time.at(endUs, () => {
      withLimiter((limiter) => limiter.settle(reservation, used).catch(ignoreLoss));
    });
    return endUs;
  }

  /** Returns a random factor with a mean of 1. Source: Box, Muller (1958). */
  #drawLatencyFactor(): number {
    if (this.#options.isConstant) return 1;

    const radius = Math.sqrt(-2 * Math.log(1 - this.#random.next()));
    const normal = radius * Math.cos(2 * Math.PI * this.#random.next());
    return Math.exp(SIGMA * normal - SIGMA ** 2 / 2);
  }
}
