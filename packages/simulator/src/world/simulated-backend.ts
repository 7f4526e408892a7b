// A backend with workers and one queue, and the way of a request through it: reserve, work, settle.

import type { Limiter, Reservation } from "tidegate";
import type { Random } from "tidegate/internal";
import { isUnavailable } from "tidegate/internal";
import type { CheckedBackend } from "../scenario/backend.ts";
import type { CheckedTraffic } from "../scenario/streams.ts";
import { createSeededRandom } from "./seeded-random.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** Standard deviation of the logarithm of a request's time. */
const SIGMA = 0.5;

/** The work of one request. */
export interface Served {
  /** From its start to its answer or its timeout. */
  readonly latencyUs: number;
  readonly isTimedOut: boolean;
  readonly endUs: number;
}

/** In a long outage, a node has no room for more settlements. Their estimates stay charged. */
function ignoreLoss(error: unknown): void {
  if (!isUnavailable(error)) throw error;
}

export class SimulatedBackend {
  readonly #options: CheckedBackend;
  readonly #time: VirtualTime;
  readonly #random: Random;
  /** By worker, the time at which it has done all work so far. */
  readonly #freeUs: number[] | undefined;

  constructor(options: CheckedBackend, time: VirtualTime, seed: number) {
    this.#options = options;
    this.#time = time;
    this.#random = createSeededRandom(seed, 7);
    this.#freeUs = options.workers === undefined ? undefined : new Array(options.workers).fill(0);
  }

  /** The `ttl` of reservations, in milliseconds: longer than any work, and at most a day. */
  get ttlMs(): number {
    return Math.min(this.#options.timeoutUs / 1_000 + 3_600_000, 86_400_000);
  }

  /**
   * Serves an allowed request after its delay, and settles it at the end.
   * @param withLimiter calls back with the limiter, unless its node has crashed.
   */
  serve(
    reservation: Reservation,
    { used }: CheckedTraffic,
    withLimiter: (use: (limiter: Limiter) => void) => void,
  ): Served {
    const startUs = this.#time.nowUs + 1_000 * reservation.delayMs;
    const tookUs = this.#endOf(startUs) - startUs;
    const isTimedOut = tookUs > this.#options.timeoutUs;
    const latencyUs = Math.min(tookUs, this.#options.timeoutUs);
    const outcome = isTimedOut ? "overload" : "success";
    this.#time.at(startUs + latencyUs, () => {
      withLimiter((limiter) => limiter.settle(reservation, used, { outcome }).catch(ignoreLoss));
    });
    return { latencyUs, isTimedOut, endUs: startUs + latencyUs };
  }

  #endOf(startUs: number): number {
    const workUs = Math.round(this.#options.latencyUs * this.#factor());
    const free = this.#freeUs;
    if (free === undefined) return startUs + workUs;
    const first = free.indexOf(Math.min(...free));
    free[first] = Math.max(free[first]!, startUs) + workUs;
    return free[first];
  }

  /** Returns a random factor with a mean of 1. Source: Box, Muller (1958). */
  #factor(): number {
    if (this.#options.isConstant) return 1;
    const radius = Math.sqrt(-2 * Math.log(1 - this.#random.next()));
    const normal = radius * Math.cos(2 * Math.PI * this.#random.next());
    return Math.exp(SIGMA * normal - SIGMA ** 2 / 2);
  }
}
