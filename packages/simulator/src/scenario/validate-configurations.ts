// Checks the configurations that a scenario compares.

import type { CoordinationName, Policy, PolicyOptions } from "tidegate";
import { validateGossip } from "tidegate/internal";
import type { OptionReader } from "tidegate/validation";
import { COORDINATIONS, compilePolicy, createPolicy } from "tidegate/validation";
import type { ConfigurationOptions, Scenario } from "./scenario.ts";
import { type CheckedEnvoys, validateEnvoys } from "./validate-envoys.ts";
import type { CheckedNodes } from "./validate-nodes.ts";
import type { CheckedTraffic } from "./validate-traffic.ts";

/** Name of the simulated policy. */
export const POLICY = "simulated";

export interface CheckedConfiguration {
  readonly name: string;
  readonly coordination: CoordinationName;
  /** Policy options for `createLimiter`. */
  readonly options: PolicyOptions;
  /** The policy with the limits for all regions together. */
  readonly policy: Policy;
  /** Only with coordination "gossip". */
  readonly gossip: GossipSettings | undefined;
  readonly envoys?: CheckedEnvoys | undefined;
}

type Surroundings = Pick<CheckedNodes, "regions"> & { readonly traffic: readonly CheckedTraffic[] };

export interface GossipSettings {
  /** Options for `gossip`. */
  readonly options: NonNullable<ConfigurationOptions["gossip"]>;
  readonly intervalMs: number;
  readonly regionIntervalMs: number;
}

const CONFIGURATION_OPTIONS = [
  ...["limits", "coordination", "onStoreFailure", "deadline", "nearLimit", "idTtl"],
  ...["syncInterval", "leaseFraction", "maxOvershoot", "partition", "regions", "gossip", "envoys"],
];
const GOSSIP_OPTIONS = ["interval", "fanout", "regionInterval", "maxMessageBytes"];
const MAX_CONFIGURATIONS = 8;

export function validateConfigurations(
  reader: OptionReader,
  configurations: Scenario["configurations"],
  surroundings: Surroundings,
): CheckedConfiguration[] {
  const isMap =
    typeof configurations === "object" && configurations !== null && !Array.isArray(configurations);
  const entries = isMap ? Object.entries(configurations) : [];
  if (entries.length < 1 || entries.length > MAX_CONFIGURATIONS) {
    const expected = `an object with 1 to ${MAX_CONFIGURATIONS} configurations by name`;
    reader.refuse("configurations", expected, configurations);
    return [];
  }
  return entries.flatMap(
    ([name, options]) => validateConfiguration(reader, name, options, surroundings) ?? [],
  );
}

function validateConfiguration(
  reader: OptionReader,
  name: string,
  options: ConfigurationOptions,
  surroundings: Surroundings,
): CheckedConfiguration | undefined {
  const field = `configurations.${name}`;
  if (name === "" || name.length > 60) {
    reader.report(field, "must have a name of 1 to 60 letters");
  }
  if (!reader.isObject(field, options, CONFIGURATION_OPTIONS)) return undefined;
  const { coordination = "central", gossip, envoys, ...others } = options;
  reader.word(`${field}.coordination`, coordination, "central", COORDINATIONS);
  if (gossip !== undefined && coordination !== "gossip" && COORDINATIONS.includes(coordination)) {
    reader.report(
      `${field}.gossip`,
      `must be left out unless coordination is gossip, got ${coordination}`,
    );
  }
  const policy = validatePolicy(reader, field, { ...others, coordination }, surroundings);
  if (policy === undefined) return undefined;
  if (policy.hasPermits) {
    reader.report(`${field}.limits`, "must have no concurrency limit: permits are not simulated");
  }
  return {
    name,
    coordination,
    options: { ...others, coordination },
    policy,
    gossip: coordination === "gossip" ? validateSettings(reader, field, gossip) : undefined,
    envoys: validateEnvoys(reader, field, options, { ...surroundings, policy }),
  };
}

/** Checks the gossip options with the same code as a limiter. */
function validateSettings(
  reader: OptionReader,
  field: string,
  options: ConfigurationOptions["gossip"] = {},
): GossipSettings | undefined {
  const before = reader.problems.length;
  const isObject = reader.isObject(`${field}.gossip`, options, GOSSIP_OPTIONS);
  if (!isObject || reader.problems.length > before) return undefined;
  const transport = { address: "simulated", open() {}, send() {}, members: () => [], close() {} };
  const paths = { inner: "gossip", outer: `${field}.gossip` };
  const checked = reader.create(
    (one) => validateGossip({ ...one, transport }),
    { ...options },
    paths,
  );
  if (checked === undefined) return undefined;
  const { intervalMs, regionIntervalMs } = checked;
  return { options, intervalMs, regionIntervalMs };
}

/** Checks the policy with the same code as a limiter, and its part for each region. */
function validatePolicy(
  reader: OptionReader,
  field: string,
  { regions: weights, ...others }: PolicyOptions & { readonly coordination: CoordinationName },
  { regions }: Surroundings,
): Policy | undefined {
  const { coordination, limits } = others;
  const known = Object.entries(others).filter(([name]) => CONFIGURATION_OPTIONS.includes(name));
  const paths = { inner: `policies.${POLICY}`, outer: field };
  const create = (options: object, region = "") => {
    // A misspelt coordination has no rules to check.
    const compile = (one: object) =>
      COORDINATIONS.includes(coordination)
        ? compilePolicy(POLICY, one as PolicyOptions, { coordination, region }).policy
        : createPolicy(POLICY, one as PolicyOptions, region);
    return reader.create(compile, { ...options }, paths);
  };
  const policy = create(Object.fromEntries(known));
  if (policy === undefined || weights === undefined) return policy;
  const isValid = [...new Set(regions)].every((region) =>
    create({ limits, regions: weights }, region),
  );
  return isValid ? policy : undefined;
}
