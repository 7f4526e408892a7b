import type { Policy } from "../policy/policy.ts";
import type { SteadyClock } from "./clock.ts";
import type { Random } from "./random.ts";
import type { Store } from "./store.ts";
import type { Telemetry } from "./telemetry.ts";
import type { Timer } from "./timer.ts";

/** The parts of a limiter that gossip uses. */
export interface GossipContext {
  readonly region: string;
  readonly telemetry: Telemetry | undefined;
  readonly clock: SteadyClock;
  readonly timer: Timer;
  readonly random: Random;
  /** Maximum size of the node's counts, in bytes; undefined for the default. */
  readonly maxBytes?: number | undefined;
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
