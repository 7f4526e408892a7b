// The durations in the guarantees of gossip. They are not imported from the limiter, so that a change there is noticed.

import type { RunSetup } from "../measure/run-setup.ts";

/** Returns the time between two exchanges of the most distant nodes. */
export function roundUs({ scenario, configuration }: RunSetup): number {
  const { intervalMs, regionIntervalMs } = configuration.gossip!;
  return (
    1_000 *
    (new Set(scenario.regions).size > 1 ? Math.max(regionIntervalMs, intervalMs) : intervalMs)
  );
}

/** Returns the time until a count has reached all nodes: five rounds, for up to 200 nodes. */
export function spreadUs(setup: RunSetup): number {
  return 5 * roundUs(setup);
}

/** Returns how long a node thins out the requests of a key after a denial: eight intervals, and a second at least. */
export function thinningPeriodUs({ configuration }: RunSetup): number {
  return 1_000 * Math.max(8 * configuration.gossip!.intervalMs, 1_000);
}
