// The block of a policy with `blockFor`: after a denial, the key is denied for that long. It is the last limit of the
// policy. It has room for every cost until a denial starts it, and none from then until its end, not even for a cost of
// 0. Units that are taken or given back do not change it. Lua twin: block.lua.

import type { LimitBase } from "./limit-base.ts";
import type { State } from "./state.ts";

/** Denies a key for `windowUs` microseconds after a denial. */
export interface BlockLimit extends LimitBase {
  readonly algorithm: "block";
}

/** Creates the block; the policy layer has checked the duration. */
export function createBlockLimit(blockUs: number): BlockLimit {
  return {
    algorithm: "block",
    name: undefined,
    soft: false,
    rule: "bl",
    width: 1,
    limit: Number.MAX_SAFE_INTEGER,
    windowUs: blockUs,
  };
}

// State: numbers[at] = end of the block. 0: the key was never blocked.

/** Shortens a block that would last longer than one from now on: `blockFor` or the clock has changed. */
export function advanceBlock(limit: BlockLimit, { numbers, at, now }: State) {
  numbers[at] = Math.min(numbers[at]!, now + limit.windowUs);
}

/** Returns the microseconds until the block ends; 0 if the key is not blocked. */
export function leftOfBlock({ numbers, at, now }: State): number {
  return Math.max(numbers[at]! - now, 0);
}
