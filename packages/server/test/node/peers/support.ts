// Configurations of services that gossip, for tests.

import { freePort } from "../../../../../test/support/free-port.ts";
import type { Configuration } from "../../../src/configuration.ts";

/** Returns the settings of gossip on a free port of the loopback, with these peers. */
export function gossipWith(peers: Partial<Configuration["peers"]>) {
  return {
    gossip: { interval: 50, fanout: 2, regionInterval: 1_000, maxMessageSize: 262_144 },
    peers: { port: 0, secret: "the secret of these tests", tls: {}, ...peers },
  } satisfies Partial<Configuration>;
}

/** Returns the settings of each node of a cluster. All list each other. */
export async function gossipOf(count: number) {
  const ports: number[] = [];
  while (ports.length < count) ports.push(await freePort());
  const members = ports.map((port) => `127.0.0.1:${port}`);
  return ports.map((port) => ({
    coordination: "gossip" as const,
    ...gossipWith({ members, port }),
  }));
}
