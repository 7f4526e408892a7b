// Parts of a limiter that do nothing, to check options with the code of the library.

import { fixedWindow, type LimiterOptions, memoryStore, type Store } from "tidegate";

/** Valid limits, for checks of other options. */
export const SOME_LIMITS = [fixedWindow({ limit: 1, window: "1s" })];

/** Creates a store that counts as shared, connects to nothing and is never called. */
export function createSharedStandIn(): Store {
  const memory = memoryStore();
  return Object.assign(memory, { open: () => () => memory });
}

/** Creates the options for gossip that has no peers and never starts. */
export function createGossipStandIn(): Pick<LimiterOptions, "gossip"> {
  return { gossip: { open: () => memoryStore() } };
}
