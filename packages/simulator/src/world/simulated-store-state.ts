// The data of a simulated store: the library's memory store, and the limiters that have announced themselves.

import { countRosters, InMemory, type RosterCounts } from "tidegate/internal";
import { createSeededRandom, STREAMS } from "./seeded-random.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The state of a store or of one of its replicas. */
export class SimulatedStoreState {
  readonly memory: InMemory;
  readonly #time: VirtualTime;
  readonly #limiters = new Map<string, { readonly untilUs: number; readonly roster: string }>();

  constructor(time: VirtualTime, seed: number) {
    this.#time = time;
    const random = createSeededRandom(seed, STREAMS.store);
    this.memory = new InMemory({ clock: { now: () => time.nowUs }, random });
  }

  /**
   * Registers a limiter for `ttlMs`, or removes it if that is 0. Returns the rosters of all registered limiters, like
   * `announce` of a `Store`.
   */
  announce(limiter: string, ttlMs: number, roster: string): RosterCounts {
    const now = this.#time.nowUs;
    if (ttlMs === 0) this.#limiters.delete(limiter);
    else this.#limiters.set(limiter, { untilUs: now + ttlMs * 1_000, roster });
    for (const [name, { untilUs }] of this.#limiters) {
      if (untilUs <= now) this.#limiters.delete(name);
    }
    return countRosters(Array.from(this.#limiters.values(), (entry) => entry.roster));
  }
}
