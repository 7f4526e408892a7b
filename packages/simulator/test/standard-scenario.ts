// The scenario that many tests vary. Three nodes get 500 requests a second for 6 s. These go to five keys, each with a
// bucket of 50 a second, so the load is twice the limit.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import {
  type ConfigurationReport,
  type FaultOptions,
  type Scenario,
  simulate,
} from "tidegate-simulator";

export const limits = [tokenBucket({ capacity: 50, refill: "50/s" })];

type Changes = Partial<Scenario>;

export function scenarioOf(
  configurations: Scenario["configurations"],
  changes: Changes = {},
): Scenario {
  return {
    name: "test",
    duration: "6s",
    nodes: { count: 3 },
    traffic: [{ rate: 500, keys: { count: 5 } }],
    configurations,
    faults: [],
    ...changes,
  };
}

/** Simulates a scenario with only one configuration, and returns the report of that. */
export async function simulateOne(
  configuration: Scenario["configurations"],
  changes: Changes = {},
): Promise<ConfigurationReport> {
  const { configurations } = await simulate(scenarioOf(configuration, changes));
  assert.equal(configurations.length, 1);
  return configurations[0]!;
}

export const sum = (numbers: readonly number[]) =>
  numbers.reduce((total, number) => total + number, 0);

/** Sums one series of a report's timeline, from one second of the simulation to another. */
export function unitsBetween(
  { timeline }: ConfigurationReport,
  what: "allowedUnits" | "idealUnits" | "units",
  [from, until]: readonly [number, number],
): number {
  const { intervalMs } = timeline;
  return sum(timeline[what].slice((from * 1_000) / intervalMs, (until * 1_000) / intervalMs));
}

/** The allowed units between two seconds, divided by those of the ideal. */
export function ratioToIdeal(
  report: ConfigurationReport,
  seconds: readonly [number, number],
): number {
  return (
    unitsBetween(report, "allowedUnits", seconds) / unitsBetween(report, "idealUnits", seconds)
  );
}

export const EVERY_FAULT: readonly FaultOptions[] = [
  { fault: "store-hangs", at: "500ms", for: "300ms" },
  { fault: "store-freezes", at: "1s", for: "300ms" },
  { fault: "store-refuses", at: "1500ms", for: "300ms", forgets: true },
  { fault: "network", at: "2s", for: "1s", latencyMs: 3, jitterMs: 2, loss: 0.02 },
  { fault: "crash", at: "3s", for: "300ms", nodes: [1] },
  { fault: "pause", at: "3500ms", for: "300ms", nodes: [2] },
  { fault: "clock-step", at: "4s", nodes: [3], stepMs: -5_000 },
  { fault: "restart", at: "4100ms", nodes: [1] },
  { fault: "reload", at: "4200ms" },
  { fault: "partition", at: "4500ms", for: "500ms", nodes: [1, 2], lost: "answers" },
];
