// Faults of time: a blocked event loop, and a wall clock that is set while the store is down.

import { startRedis } from "tidegate-test-support/redis-server";
import type { Fault, Scene } from "../fault.ts";
import { openNetwork } from "./network.ts";

const HOUR_MS = 3_600_000;

async function openBlockedLoop(): Promise<Scene> {
  const server = await startRedis();
  return {
    connection: { kind: "url", url: server.url },
    async begin(nodes) {
      await nodes.tell({ do: "block", ms: 1_000 });
    },
    end: async () => {},
    stop: () => server.stop(),
  };
}

/** Refuses all connections, and then moves the wall clock of the nodes by `ms`. */
async function openClockStep(ms: number): Promise<Scene> {
  const { scene } = await openNetwork(
    "127.0.0.1",
    async (proxy, nodes) => {
      await proxy.turn({ kind: "refuse" });
      await nodes.tell({ do: "step", ms });
    },
    async (proxy) => proxy.turn({ kind: "pass" }),
  );
  return scene;
}

export const CLOCK_FAULTS: readonly Fault[] = [
  {
    name: "blocked-loop",
    title: "Each node's event loop blocked for 1 s",
    leaves: "some",
    open: openBlockedLoop,
  },
  {
    name: "clock-forward",
    title: "Clock of the nodes set 1 h forward, Redis refused",
    leaves: "down",
    open: () => openClockStep(HOUR_MS),
  },
  {
    name: "clock-back",
    title: "Clock of the nodes set 1 h back, Redis refused",
    leaves: "down",
    open: () => openClockStep(-HOUR_MS),
  },
];
