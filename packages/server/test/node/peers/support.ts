// Configurations of services that gossip, for tests.

import { freePort } from "tidegate-test-support/free-port";
import type { Configuration } from "../../../src/configuration.ts";

/** Returns the settings of gossip on a free port of the loopback, with these peers. */
export function gossipWith(peers: Partial<Configuration["peers"]>, interval = 50) {
  return {
    gossip: { interval, fanout: 2, regionInterval: 1_000, maxMessageSize: 262_144 },
    peers: { port: 0, secret: ["the secret of these tests"], tls: {}, ...peers },
  } satisfies Partial<Configuration>;
}

/**
 * Returns the settings of each node of a cluster. All list each other. The nodes share the event loop of a test, which
 * on a busy machine can take a second for one exchange. A peer is unreachable after eight rounds, so rounds are long.
 */
export async function gossipOf(count: number) {
  const ports: number[] = [];
  while (ports.length < count) ports.push(await freePort());
  const members = ports.map((port) => `127.0.0.1:${port}`);
  return ports.map((port) => ({
    coordination: "gossip" as const,
    ...gossipWith({ members, port }, 500),
  }));
}
