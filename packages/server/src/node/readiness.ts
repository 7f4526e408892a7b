// The readiness of this node, the same for HTTP, gRPC and the log. A store that fails does not change it, because the
// policies then decide by `onStoreFailure`. A readiness check never waits for the store.

import { hasOutage, type StoreCircuits } from "tidegate-control";
import type { ServiceGossip } from "./peers/service-gossip.ts";
import type { ReadinessAnswer } from "./reports/status-resources.ts";
import type { StoreWatch } from "./store/store-watch.ts";

/**
 * A node becomes ready when its ports are open, the first ping of the store has ended, gossip, if used, has joined the
 * peers, and no frontend holds it back. It stays ready until the service drains.
 */
export class Readiness {
  #isDraining = false;
  #isOpen = false;
  readonly #holds = new Set<symbol>();
  readonly #watchers: ((isReady: boolean) => void)[] = [];
  readonly #store: StoreWatch;
  readonly #circuits: StoreCircuits;
  readonly #gossip: ServiceGossip | undefined;

  constructor(store: StoreWatch, circuits: StoreCircuits, gossip: ServiceGossip | undefined) {
    this.#store = store;
    this.#circuits = circuits;
    this.#gossip = gossip;
  }

  get draining(): boolean {
    return this.#isDraining;
  }

  check(): ReadinessAnswer {
    const { state, reason } = this.#store;
    const gossip = this.#gossip?.readiness();

    const hasJoined = gossip === undefined || gossip.joined;
    const hasStarted = this.#isOpen && this.#holds.size === 0 && state !== "unknown" && hasJoined;

    // A store may answer pings and still be too slow for checks. Then the unnamed circuit of a single server opens.
    const isTooSlow = state === "reachable" && this.#circuits.stateOf("") !== "closed";

    return {
      ready: hasStarted && !this.#isDraining,
      store: isTooSlow ? "unavailable" : state,
      reason: this.#circuits.reason ?? reason,
      draining: this.#isDraining,
      circuits: this.#circuits.list(),
      gossip,
    };
  }

  /** Whether the status reports an outage. Other messages then leave out its cause. */
  readonly hasOutage = (): boolean => hasOutage(this.check());

  /** Calls `changed` whenever the readiness may have changed. */
  watch(changed: (isReady: boolean) => void): void {
    this.#watchers.push(changed);
  }

  /** Call this once all ports are open, and the node has asked for the changes made at run time. */
  opened(): void {
    this.#isOpen = true;
    this.update();
  }

  /** Keeps a starting node from becoming ready, until the returned function is called. */
  hold(): () => void {
    const hold = Symbol();
    this.#holds.add(hold);
    return () => {
      if (this.#holds.delete(hold)) this.update();
    };
  }

  startDraining(): void {
    this.#isDraining = true;
    this.update();
  }

  /** Call this if the state of the store has changed. */
  update(): void {
    for (const changed of this.#watchers) changed(this.check().ready);
  }
}
