// Configurations of services that gossip, for tests.

import type { Configuration } from "../../../src/configuration.ts";

/** Returns the settings of gossip on a free port of the loopback, with these peers. */
export function gossipWith(peers: Partial<Configuration["peers"]>) {
  return {
    gossip: { interval: 50, fanout: 2, regionInterval: 1_000, maxMessageSize: 262_144 },
    peers: { port: 0, secret: "the secret of these tests", tls: {}, ...peers },
  } satisfies Partial<Configuration>;
}
