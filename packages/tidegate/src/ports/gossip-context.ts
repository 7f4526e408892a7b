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
  /** Only the service sets it. Receives the source of lines to save, and returns the lines that were saved before. */
  readonly save?: (lines: SavedLines) => string[];
}

/** Data that is saved as lines of text. A store may be used between two lines. */
export interface SavedLines {
  /** Whether there are changes that changes() will not return. */
  readonly needsSnapshot: boolean;
  /** Returns the lines for the changes since the last call. */
  changes(): Generator<string, void>;
  /** Returns lines that replace all earlier ones, together with the changes() from the first line on. */
  snapshot(): Generator<string, void>;
}

/** The coordination "gossip", made by `gossip()` of "tidegate/gossip". */
export interface Gossip {
  /** Starts a node. Returns the store that decides for it. */
  open(context: GossipContext): Store;
}
