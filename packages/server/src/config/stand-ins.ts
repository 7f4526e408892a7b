// Parts of a limiter that do nothing, to check options with the code of the library.

import {
  type CoordinationName,
  createLimiter,
  fixedWindow,
  memoryStore,
  type PolicyOptions,
} from "tidegate";

/** Valid limits, for checks of other options. */
export const SOME_LIMITS = [fixedWindow({ limit: 1, window: "1s" })];

/**
 * Checks a policy in a limiter that connects to nothing and is never called.
 * @throws TidegateError INVALID_OPTION
 */
export function tryPolicy(
  name: string,
  options: PolicyOptions,
  { coordination, region }: { readonly coordination: CoordinationName; readonly region: string },
): void {
  const memory = memoryStore();
  const isStored = coordination === "central" || coordination === "hybrid";
  createLimiter({
    ...{ policies: { [name]: options }, coordination, region },
    ...(isStored && { store: Object.assign(memory, { open: () => () => memory }) }),
    ...(coordination === "gossip" && { gossip: { open: () => memory } }),
  });
}
