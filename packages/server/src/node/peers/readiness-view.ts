// Describes the state of gossip for /readyz: whether this node has joined, and which peers it reaches.

import type { HttpTransport } from "tidegate/gossip";
import type { GossipStatus, Peer } from "tidegate/internal";
import type { Timers } from "tidegate-control/base";
import type { GossipReadiness, PeerReadiness } from "../reports/status-resources.ts";

export class ReadinessView {
  readonly #transport: HttpTransport;
  readonly #timers: Timers;
  /** By address: the time at which a peer got its present state. */
  readonly #stateSince = new Map<string, string>();

  constructor(transport: HttpTransport, timers: Timers) {
    this.#transport = transport;
    this.#timers = timers;
  }

  stateChanged({ address }: Pick<Peer, "address">): void {
    this.#stateSince.delete(address);
  }

  /** @param status undefined until the limiter has started its gossip. */
  describe(status: GossipStatus | undefined): GossipReadiness {
    if (status === undefined) {
      const { address } = this.#transport;
      return { joined: false, address, region: "", reachable: 1, nodes: 1, lagMs: 0, peers: [] };
    }

    const { joined, address, region, lagMs, peers } = status;
    const shown = peers.map((peer): PeerReadiness => {
      const { address, region, state, lagMs = null } = peer;
      const showsReason = joined && state === "unreachable";
      const reason = showsReason ? this.#transport.whyUnreachable(address) : undefined;
      return { address, region, state, since: this.#pinStateSince(peer), lagMs, reason };
    });

    // Both numbers include this node.
    const reachable = 1 + peers.filter(({ state }) => state === "reachable").length;
    return { joined, address, region, reachable, nodes: 1 + peers.length, lagMs, peers: shown };
  }

  /** The library reports the age of a state. A time computed from it would vary, so we keep the first. */
  #pinStateSince({ address, sinceMs }: Peer): string {
    const since = this.#stateSince.get(address) ?? this.#timers.timestamp(sinceMs);
    this.#stateSince.set(address, since);
    return since;
  }
}
