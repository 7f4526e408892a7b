// Checks network options, of a scenario and of "network" faults.

import type { NumberBounds, OptionReader } from "tidegate/validation";
import type { LinkOptions, NetworkOptions } from "./scenario.ts";

/** Network options with all defaults filled in. */
export interface CheckedNetwork extends Required<Omit<NetworkOptions, "betweenRegions">> {
  readonly betweenRegions: Required<LinkOptions>;
}

export const NETWORK_OPTIONS: readonly string[] = [
  ...["latencyMs", "jitterMs", "loss", "duplication", "reordering", "reorderingMs"],
  "betweenRegions",
];

const LINK_OPTIONS = ["latencyMs", "jitterMs", "loss"];

export const DEFAULT_NETWORK: CheckedNetwork = {
  latencyMs: 0.25,
  jitterMs: 0.1,
  loss: 0,
  duplication: 0,
  reordering: 0,
  reorderingMs: 200,
  betweenRegions: { latencyMs: 40, jitterMs: 2, loss: 0 },
};

const MILLISECONDS: NumberBounds = { least: 0, most: 60_000 };
const PART: NumberBounds = { least: 0, most: 1 };

/** Checks the given options. Does not fill in defaults. */
export function validateNetworkOptions(
  reader: OptionReader,
  field: string,
  options: NetworkOptions,
): NetworkOptions {
  const { betweenRegions } = options;
  const between = `${field}.betweenRegions`;
  const hasBetween =
    betweenRegions !== undefined && reader.isObject(between, betweenRegions, LINK_OPTIONS);
  return {
    ...validateNumbers(reader, field, options),
    ...(hasBetween ? { betweenRegions: validateNumbers(reader, between, betweenRegions) } : {}),
  };
}

/** Fills in missing options from `standard`. */
export function completeNetwork(standard: CheckedNetwork, given: NetworkOptions): CheckedNetwork {
  const betweenRegions = { ...standard.betweenRegions, ...given.betweenRegions };
  return { ...standard, ...given, betweenRegions };
}

function validateNumbers(reader: OptionReader, field: string, options: object): object {
  const numbers = Object.entries(options).filter(([name]) => {
    return name !== "betweenRegions" && NETWORK_OPTIONS.includes(name);
  });
  return Object.fromEntries(
    numbers.flatMap(([name, value]) => {
      if (value === undefined) return [];
      const bounds = name.endsWith("Ms") ? MILLISECONDS : PART;
      return [[name, reader.number(`${field}.${name}`, value, undefined, bounds)]];
    }),
  );
}
