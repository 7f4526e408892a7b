// The numbers that the library computes from a limit, such as `windowUs`, for tests that compute with them.

import type { Limit } from "tidegate";
import type { CompiledLimit } from "../../src/algorithms/dispatch.ts";
import { compileLimits } from "../../src/algorithms/limits.ts";
import { memoize } from "../../src/platform/memoize.ts";

const compile = memoize((limit: Limit) => compileLimits([limit])[0]!);

/** Returns the compiled form of a limit, with the type of its algorithm. */
export function numbersOf<Given extends Limit>(limit: Given) {
  return compile(limit) as Extract<CompiledLimit, { algorithm: Given["algorithm"] }>;
}
