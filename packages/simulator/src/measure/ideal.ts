// The ideal: a single limiter with the same limits that sees every request without delay. It has a backend of its own.

import { createLimiter, type Decision } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { POLICY } from "../scenario/configurations.ts";
import { createSeededRandom, STREAMS } from "../world/seeded-random.ts";
import { SimulatedBackend } from "../world/simulated-backend.ts";
import { type SimulatedRequest, toCheckRequest } from "../world/traffic.ts";
import { createLoop, type VirtualTime } from "../world/virtual-time.ts";
import type { RunSetup } from "./run-setup.ts";

/** Creates a function that decides a request. Without a backend, it calls `onDecision` before it returns. */
export function createIdeal(
  { scenario, configuration }: RunSetup,
  time: VirtualTime,
  onDecision: (request: SimulatedRequest, decision: Decision) => void,
): (request: SimulatedRequest) => void {
  const { limits, plans = {}, overrides, blockFor } = configuration.options;
  const clock = { now: () => time.nowUs };
  const random = createSeededRandom(scenario.seed, STREAMS.idealLimiter);
  const loop = createLoop(time, (callback) => callback());
  const limiter = createLimiter({
    policies: {
      [POLICY]: { limits, plans, ...(overrides && { overrides }), ...(blockFor && { blockFor }) },
    },
    store: wrapStore(new InMemory({ clock, random })),
    clock,
    internal: { timer: loop, scheduler: loop },
  });

  const backend = scenario.backend && new SimulatedBackend(scenario.backend, time, scenario.seed);
  return (request) => {
    if (backend === undefined) {
      onDecision(request, limiter.checkNow(toCheckRequest(request))!);
      return;
    }
    limiter.reserve(toCheckRequest(request), { ttl: backend.ttl }).then((reservation) => {
      onDecision(request, reservation);
      if (!reservation.allowed) return;
      backend.serve(reservation, request.traffic, (settle) => settle(limiter));
    });
  };
}
