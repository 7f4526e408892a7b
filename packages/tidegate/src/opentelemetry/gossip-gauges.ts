// The metrics of a gossip node. They are read from its status whenever the SDK collects.

import type { GossipStatus } from "../ports/telemetry.ts";
import { systemScheduler } from "../runtime/system.ts";
import { createInstrument, type OpenTelemetryMeter } from "./instruments.ts";

export function watchGossip(meter: OpenTelemetryMeter, status: () => GossipStatus): void {
  const gauge = (name: string) => createInstrument(meter, `gossip_${name}`);

  gauge("joined").addCallback((observer) => observer.observe(Number(status().joined)));
  gauge("lag_seconds").addCallback((observer) => observer.observe(status().lagMs / 1_000));

  gauge("peers").addCallback((observer) => {
    for (const state of ["reachable", "unreachable"]) {
      const peers = status().peers.filter((peer) => peer.state === state);
      observer.observe(peers.length, { state });
    }
  });

  gauge("debt_units").addCallback(async (observer) => {
    // Adding up all keys takes long, so debts() yields running sums, and checks can run between them.
    let units = 0;
    for (const sum of status().debts()) {
      units = sum.units;
      await new Promise<void>((resolve) => systemScheduler.afterTick(resolve));
    }
    observer.observe(units);
  });
}
