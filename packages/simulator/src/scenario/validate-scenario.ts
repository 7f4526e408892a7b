// Checks a scenario and fills in its defaults.

import { type OptionProblem, OptionReader } from "tidegate/validation";
import type { Scenario } from "./scenario.ts";
import { type CheckedConfiguration, validateConfigurations } from "./validate-configurations.ts";
import { type CheckedFault, validateFaults } from "./validate-faults.ts";
import {
  type CheckedNetwork,
  completeNetwork,
  DEFAULT_NETWORK,
  NETWORK_OPTIONS,
  validateNetworkOptions,
} from "./validate-network.ts";
import { type CheckedNodes, validateNodes } from "./validate-nodes.ts";
import { type CheckedTraffic, validateTraffic } from "./validate-traffic.ts";

/** A valid scenario with all defaults filled in. */
export interface CheckedScenario extends CheckedNodes {
  readonly name: string;
  readonly seed: number;
  readonly durationUs: number;
  readonly network: CheckedNetwork;
  readonly traffic: readonly CheckedTraffic[];
  readonly configurations: readonly CheckedConfiguration[];
  readonly faults: readonly CheckedFault[];
}

const OPTIONS = [
  ...["name", "seed", "duration", "nodes", "network", "traffic", "configurations", "faults"],
];
const MAX_DURATION_US = 3_600_000_000;

/** Returns the checked scenario, or all problems in it. */
export function validateScenario(
  scenario: Scenario,
): { readonly checked: CheckedScenario } | { readonly problems: readonly OptionProblem[] } {
  const reader = new OptionReader();
  const checked = readScenario(reader, scenario);
  return checked === undefined || reader.problems.length > 0
    ? { problems: reader.problems }
    : { checked };
}

function readScenario(reader: OptionReader, scenario: Scenario): CheckedScenario | undefined {
  if (!reader.isObject("scenario", scenario, OPTIONS)) return undefined;
  const { name, seed, duration, nodes, network = {} } = scenario;
  if (typeof name !== "string" || name === "" || name.length > 120) {
    reader.refuse("name", "a name of 1 to 120 letters", name);
  }
  const durationUs = validateDuration(reader, duration);
  const seedBounds = { least: 0, most: 2 ** 32 - 1, whole: true };
  const checkedSeed = reader.number("seed", seed, 1, seedBounds);
  const checkedNodes = validateNodes(reader, nodes);
  const hasNetwork = reader.isObject("network", network, NETWORK_OPTIONS);
  const surroundings = { durationUs, ...checkedNodes };
  const links = hasNetwork ? validateNetworkOptions(reader, "network", network) : {};
  const traffic = validateTraffic(reader, scenario.traffic, surroundings);
  return {
    name,
    seed: checkedSeed,
    durationUs,
    ...checkedNodes,
    network: completeNetwork(DEFAULT_NETWORK, links),
    traffic,
    configurations: validateConfigurations(reader, scenario.configurations, {
      ...surroundings,
      traffic,
    }),
    faults: validateFaults(reader, scenario.faults, surroundings),
  };
}

/** Returns the duration, or the longest allowed one if it is invalid, so that no other option fails because of it. */
function validateDuration(reader: OptionReader, duration: unknown): number {
  const before = reader.problems.length;
  const durationUs = reader.durationUs("duration", duration);
  if (durationUs > MAX_DURATION_US) {
    reader.refuse("duration", "at most 1h", duration);
  }
  return reader.problems.length > before ? MAX_DURATION_US : durationUs;
}
