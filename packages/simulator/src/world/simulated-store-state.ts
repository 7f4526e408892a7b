// The data of a simulated store: the library's memory store, and the limiters that have announced themselves.

import { InMemory } from "tidegate/internal";
import { createSeededRandom } from "./seeded-random.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The state of a store or of one of its replicas. */
export class SimulatedStoreState {
  readonly memory: InMemory;
  readonly #time: VirtualTime;
  readonly #limiters = new Map<string, number>();

  constructor(time: VirtualTime, seed: number) {
    this.#time = time;
    const random = createSeededRandom(seed, 1);
    this.memory = new InMemory({ clock: { now: () => time.nowUs }, random });
  }

  /**
   * Registers a limiter for `ttlMs`, or removes it if that is 0. Returns the number of registered limiters, like
   * `announce` of a `Store`.
   */
  announce(limiter: string, ttlMs: number): number {
    const now = this.#time.nowUs;
    if (ttlMs === 0) this.#limiters.delete(limiter);
    else this.#limiters.set(limiter, now + ttlMs * 1_000);
    for (const [name, untilUs] of this.#limiters) {
      if (untilUs <= now) this.#limiters.delete(name);
    }
    return this.#limiters.size;
  }
}
