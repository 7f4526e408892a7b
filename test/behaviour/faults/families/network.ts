// A network that is slow, loses packets, cuts, swallows or refuses connections, and a name that no longer resolves. A
// proxy in front of Redis causes these faults, and counts the traffic of the nodes.
//
// A fault opens a scene: servers, with a begin() that causes the fault and an end() that repairs it. `leaves` says how
// many decisions the store still makes meanwhile: "all", "some", or none ("down").

import { type FaultProxy, startFaultProxy, type Weather } from "tidegate-test-support/fault-proxy";
import { startRedis } from "tidegate-test-support/redis-server";
import type { Fault, Scene } from "../fault.ts";
import type { Nodes } from "../nodes.ts";

/** Host name of the proxy, for faults that need a name. */
const HOST_NAME = "redis.test";

interface Network {
  readonly proxy: FaultProxy;
  readonly scene: Scene;
}

/** A server behind a proxy. */
export async function openNetwork(
  host: string,
  begin: (proxy: FaultProxy, nodes: Nodes) => Promise<void>,
  end: (proxy: FaultProxy, nodes: Nodes) => Promise<void>,
): Promise<Network> {
  const server = await startRedis();

  let probes = 0;
  let scripts = 0;
  const countCommands = (piece: Buffer) => {
    const text = piece.toString("latin1");
    // A probe, by which a node tests whether Redis is back, is a script call whose key ends in "{ping}".
    probes += countMatches(text, /:\{ping\}\r\n/g);
    scripts += countMatches(text, /\bEVAL(SHA)?\r\n/g);
  };
  const proxy = await startFaultProxy({ target: server.port, heard: countCommands });

  const scene: Scene = {
    connection: { kind: "url", url: `redis://${host}:${proxy.port}` },
    begin: (nodes) => begin(proxy, nodes),
    end: (nodes) => end(proxy, nodes),
    heard: () => {
      // A proxy that is not listening cannot see the attempts to connect, so their number is unknown.
      const connections = proxy.isListening ? proxy.accepted : Number.NaN;
      return { connections, probes, checks: scripts - probes };
    },
    async stop() {
      await proxy.stop();
      await server.stop();
    },
  };
  return { proxy, scene };
}

function countMatches(text: string, pattern: RegExp): number {
  return text.match(pattern)?.length ?? 0;
}

/** The proxy treats all traffic as `weather` says while the fault lasts. */
async function openWithWeather(weather: Weather): Promise<Scene> {
  const { scene } = await openNetwork(
    "127.0.0.1",
    (proxy) => proxy.turn(weather),
    (proxy) => proxy.turn({ kind: "pass" }),
  );
  return scene;
}

async function openUnresolvedName(): Promise<Scene> {
  const { scene } = await openNetwork(
    HOST_NAME,
    async (proxy, nodes) => {
      await nodes.tell({ do: "resolve", works: false });
      // Names are resolved only for new connections.
      proxy.disconnect();
    },
    async (_proxy, nodes) => {
      await nodes.tell({ do: "resolve", works: true });
    },
  );
  return scene;
}

export const NETWORK_FAULTS: readonly Fault[] = [
  {
    name: "slow-20ms",
    title: "20 ms more in each direction",
    leaves: "all",
    open: () => openWithWeather({ kind: "delay", ms: 20 }),
  },
  {
    name: "slow-200ms",
    title: "200 ms more in each direction",
    leaves: "down",
    isOnlySlow: true,
    open: () => openWithWeather({ kind: "delay", ms: 200 }),
  },
  {
    name: "slow-2000ms",
    title: "2,000 ms more in each direction",
    leaves: "down",
    open: () => openWithWeather({ kind: "delay", ms: 2_000 }),
  },
  {
    name: "dropped",
    title: "3 % of the packets are lost for good",
    leaves: "some",
    open: () => openWithWeather({ kind: "drop", percent: 3 }),
  },
  {
    name: "cut-mid-reply",
    title: "Connections closed in the middle of a reply",
    // If two replies arrive together, half of the data is one complete reply.
    leaves: "some",
    open: () => openWithWeather({ kind: "cut" }),
  },
  {
    name: "mute",
    title: "Connections accepted and never answered",
    leaves: "down",
    open: () => openWithWeather({ kind: "mute" }),
  },
  {
    name: "refused",
    title: "Connections cut, and refused",
    leaves: "down",
    open: () => openWithWeather({ kind: "refuse" }),
  },
  {
    name: "name-lost",
    title: "The name of Redis does not resolve any more",
    leaves: "down",
    open: openUnresolvedName,
  },
];
