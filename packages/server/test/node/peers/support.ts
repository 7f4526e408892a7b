// Configurations of services that gossip, for tests.

import type { GossipConfiguration, PeersConfiguration } from "../../../src/configuration.ts";

/** Returns a configuration of gossip on a free port of the loopback, with these peers. */
export function gossipWith(peers: Partial<PeersConfiguration>): { gossip: GossipConfiguration } {
  return {
    gossip: {
      intervalMs: 50,
      fanout: 2,
      regionIntervalMs: 1_000,
      maxMessageBytes: 262_144,
      peers: {
        host: "127.0.0.1",
        port: 0,
        secret: "the secret of these tests",
        ...peers,
      },
    },
  };
}
