// The common numbers of fair shares in memory: five for each policy. They stand beside the keys, and are never evicted.
// Lua twin: redis/lua/common-buckets.lua.

import {
  advanceFairShare,
  COMMON_WIDTH,
  followClockFairShare,
} from "../../algorithms/fair-share/arithmetic.ts";
import { createState, type State } from "../../algorithms/state.ts";
import type { Policy } from "../../policy/policy.ts";

const UNUSED = new Float64Array(COMMON_WIDTH);

export class CommonBuckets {
  readonly byName = new Map<string, Float64Array>();

  /** Copies the common numbers into the state of a key. Only for a policy with a fair share. */
  join({ name, fairShare }: Policy, state: State): void {
    state.numbers.set(this.byName.get(name) ?? UNUSED, state.at);
    advanceFairShare(fairShare!, state);
  }

  /** Copies them back. */
  publish({ name }: Policy, { numbers, at }: State): void {
    if (!this.byName.has(name)) this.byName.set(name, UNUSED.slice());
    const common = this.byName.get(name)!;
    for (let index = 0; index < COMMON_WIDTH; index += 1) common[index] = numbers[at + index]!;
  }

  followClock(us: number): void {
    for (const common of this.byName.values()) followClockFairShare(createState(common, 0), us);
  }
}
