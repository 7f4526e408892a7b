// The rules for combining the options of a stream of requests. A stream either generates its requests, or replays
// recorded ones. Each option has already been checked by itself, and an invalid one is left out.

import type { Cost } from "tidegate";
import { show } from "tidegate/internal/options";
import type { Path } from "tidegate-schema";
import type { ScenarioContext } from "./shared-schemas.ts";
import { KEYS_EXAMPLE, type TrafficOptions } from "./stream-options.ts";

/** The options of one stream, for the checks of their combination. */
interface WrittenStream {
  readonly options: TrafficOptions;
  /** Also true for an invalid option, which `options` lacks. */
  readonly has: (name: keyof TrafficOptions) => boolean;
  readonly isInvalid: (name: keyof TrafficOptions) => boolean;
  readonly reject: (name: keyof TrafficOptions, expected: string) => void;
}

/** Reports options that are missing, or that contradict each other. */
export function checkCombination(
  options: TrafficOptions,
  path: Path,
  context: ScenarioContext,
): void {
  const stream: WrittenStream = {
    options,
    has: (name) => name in options || context.isWrong([...path, name]),
    isInvalid: (name) => context.isWrong([...path, name]),
    reject: (name, expected) =>
      context.report({ path: [...path, name], expected, got: show(options[name]) }),
  };

  if (stream.has("requests")) checkReplayed(stream);
  else checkGenerated(stream);
  checkCosts(stream, context);
  checkWeights(stream, context);
}

function checkReplayed({ options, has, reject }: WrittenStream): void {
  for (const name of ["rate", "arrivals", "burst", "keys", "used"] as const) {
    if (has(name)) reject(name, "left out if the stream replays requests");
  }
  if (typeof options.cost === "object") reject("cost", "a number if the stream replays requests");
}

function checkGenerated({ has, reject }: WrittenStream): void {
  if (!has("rate") && !has("burst")) {
    reject("rate", "a number of requests per second, unless burst is set");
  }
  if (!has("keys")) reject("keys", `a map such as ${KEYS_EXAMPLE}`);
}

function checkCosts(
  { options, has, isInvalid, reject }: WrittenStream,
  { hasBackend }: ScenarioContext,
): void {
  const { cost = 1, used = cost } = options;
  if (has("used") && !hasBackend) reject("used", "left out unless the scenario has a backend");
  if (typeof cost === "object" && Object.keys(cost).length === 0) {
    reject("cost", "a number, or a map with a unit");
  }
  if (!isInvalid("cost") && !hasUnitsOf(used, cost)) reject("used", "in the units of cost");
}

function checkWeights({ options, reject }: WrittenStream, { regions }: ScenarioContext): void {
  const { weights, spread = "random" } = options;
  if (weights === undefined) return;

  if (spread !== "random") reject("weights", `left out unless spread is random, not ${spread}`);
  if (!areValidWeights(weights, regions?.length)) {
    const length = regions === undefined ? "" : `${regions.length} `;
    reject("weights", `a list of ${length}numbers, one for each node, not all of them 0`);
  }
}

function hasUnitsOf(used: Cost, cost: Cost): boolean {
  if (typeof used === "number" || typeof cost === "number") return typeof used === typeof cost;
  return Object.keys(used).every((unit) => Object.hasOwn(cost, unit));
}

/** @param nodes undefined if their number is invalid. */
function areValidWeights(weights: readonly number[], nodes: number | undefined): boolean {
  if (nodes !== undefined && weights.length !== nodes) return false;
  return weights.every((weight) => weight >= 0) && weights.some((weight) => weight > 0);
}
