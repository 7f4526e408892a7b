// The subject of all checks: one configuration in a scenario. Also formats counts for their messages.

import type { CheckedConfiguration } from "../scenario/configurations.ts";
import type { CheckedScenario } from "../scenario/scenario.ts";

/** A configuration in a scenario. `startUs` is the start of the traffic. */
export interface Subject {
  readonly scenario: CheckedScenario;
  readonly configuration: CheckedConfiguration;
  readonly startUs: number;
}

/** Formats a count: "0 keys", "1 key", "12,727 keys". */
export function sayCount(count: number, noun: string): string {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats units: "1 unit", "2.5 units". */
export function sayUnits(units: number): string {
  return sayCount(Number(units.toFixed(2)), "unit");
}
