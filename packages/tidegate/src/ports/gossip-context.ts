import type { Policy } from "../policy/policy.ts";
import type { Store, StoreContext } from "./store.ts";

/** The parts of a limiter that gossip uses. */
export interface GossipContext extends Omit<StoreContext, "scheduler" | "expectedNodes"> {
  readonly region: string;
  /**
   * Returns the limits of a key; undefined if gossip does not decide it, or no limit does. Without a key, returns the
   * policy's own limits.
   */
  readonly policyOf: (policy: string, key?: string) => Policy | undefined;
  /** A number that changes with the answers of `policyOf`, except for overrides that end. */
  readonly generation: () => number;
  readonly hasOverrides: (policy: string) => boolean;
}

/** The coordination "gossip", made by `gossip()` of "tidegate/gossip". */
export interface Gossip {
  /** Starts a node. Returns the store that decides for it. */
  open(context: GossipContext): Store;
}
