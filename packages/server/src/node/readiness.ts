// The readiness of this node, the same for HTTP, gRPC and the log. A store that fails does not change it, because the
// policies then decide by `onStoreFailure`. A readiness check never waits for the store.

import type { GossipReadiness, ServiceGossip } from "./peers/service-gossip.ts";
import type { NodeCircuit, StoreCircuits } from "./store/store-circuits.ts";
import type { StoreState, StoreWatch } from "./store/store-watch.ts";

/** The body of /readyz. */
export interface ReadinessAnswer {
  readonly ready: boolean;
  /** "unknown" until the first ping has ended or timed out. */
  readonly store: StoreState;
  /** Why the store, or a node of it, is unavailable. */
  readonly reason?: string;
  readonly draining: boolean;
  /** One for each node of a shared store. */
  readonly circuits: readonly NodeCircuit[];
  /** Set if a policy has coordination "gossip". */
  readonly gossip?: GossipReadiness;
}

/**
 * A node becomes ready when its ports are open, the first ping of the store has ended, and gossip, if used, has joined
 * the peers. It stays ready until the service drains.
 */
export interface Readiness {
  readonly draining: boolean;
  check(): ReadinessAnswer;
  /** Call this once all ports are open, and the node has asked for the changes made at run time. */
  opened(): void;
  startDraining(): void;
}

export function createReadiness(
  watch: StoreWatch,
  circuits: StoreCircuits,
  gossip?: Pick<ServiceGossip, "readiness">,
): Readiness {
  let open = false;
  let draining = false;
  return {
    get draining() {
      return draining;
    },
    check() {
      // A store may answer pings and still be too slow for checks. Then its circuit is not closed.
      const away = watch.state === "reachable" && circuits.stateOf("") !== "closed";
      const reason = circuits.reason ?? watch.reason;
      const state = gossip?.readiness();
      const isReady = open && watch.state !== "unknown" && state?.joined !== false;
      return {
        ready: isReady && !draining,
        store: away ? "unavailable" : watch.state,
        ...(reason === undefined ? {} : { reason }),
        draining,
        circuits: circuits.list(),
        ...(state === undefined ? {} : { gossip: state }),
      };
    },
    opened() {
      open = true;
    },
    startDraining() {
      draining = true;
    },
  };
}
