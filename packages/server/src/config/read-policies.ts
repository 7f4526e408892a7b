// Reads the policies of a file. validate-together.ts validates the options that depend on other settings.

import type { PolicyOptions } from "tidegate";
import { COORDINATIONS, createPolicy, OptionReader, validateName } from "tidegate/validation";
import { LIMIT_EXAMPLE, LIMITS_EXPECTED, readLimits, SOME_LIMITS } from "./read-limits.ts";
import { readOverrides } from "./read-overrides.ts";
import { attempt, countTo, oneOf } from "./validators.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const KEYS = [
  ...["limits", "coordination", "nearLimit", "shadow", "blockFor", "idTtl", "overrides"],
  ...["deadline", "onStoreFailure", "syncInterval", "leaseFraction", "maxOvershoot"],
  ...["partition", "regions", "candidate"],
];

/** The policies of a file. */
export interface ReadPolicies {
  /** Policies that are valid on their own. */
  readonly policies: ReadonlyMap<string, PolicyOptions>;
  /** Names of all policies in the file, including invalid ones. */
  readonly names: readonly string[];
}

/** Reads `policies`. Reports invalid policies and leaves them out. */
export function readPolicies(file: YamlFile, field: Field): ReadPolicies {
  const policies = new Map<string, PolicyOptions>();
  const example = `{ api: { limits: [${LIMIT_EXAMPLE}] } }`;
  const fields = file.readMap(field, undefined, example);
  if (fields?.size === 0) {
    file.report(field, `${field.path} must have at least one policy, such as ${example}`);
  }
  for (const policy of fields?.values() ?? []) {
    const options = readPolicy(file, policy);
    if (options !== undefined) policies.set(policy.name, options);
  }
  return { policies, names: [...(fields?.keys() ?? [])] };
}

function readPolicy(file: YamlFile, policy: Field): PolicyOptions | undefined {
  const before = file.problems.length;
  const fields = file.readMap(policy, KEYS, `{ limits: [${LIMIT_EXAMPLE}] }`);
  if (fields === undefined) return undefined;
  const name = attempt(
    () => validateName("the name of a policy", policy.name),
    (message) => file.report(policy.key, `${policy.path}: ${message}`),
  );
  const limitsField = fields.get("limits");
  const limits = limitsField && readLimits(file, limitsField);
  if (limitsField === undefined) {
    file.report(policy.key, `${policy.path}.limits is missing: write ${LIMITS_EXPECTED}`);
  }
  const options = Array.from(fields, ([option, field]) => {
    return [option, option === "limits" ? limits : readOption(file, field, limits)] as const;
  });
  const read = Object.fromEntries(options.filter(([, value]) => value !== undefined));
  // Overrides are checked already. The region of this node must be in `regions`, and may come from the environment.
  const { overrides: _, regions: __, ...checked } = read;
  const reader = new OptionReader();
  reader.create(
    (one) => createPolicy(name ?? "unnamed", one as unknown as PolicyOptions),
    { ...checked, limits: limits ?? SOME_LIMITS },
    { inner: `policies.${name ?? "unnamed"}`, outer: policy.path },
    { limits: SOME_LIMITS },
  );
  file.reportAll(reader.problems);
  return file.problems.length > before ? undefined : (read as unknown as PolicyOptions);
}

function readOption(file: YamlFile, field: Field, limits: PolicyOptions["limits"] | undefined) {
  switch (field.name) {
    case "coordination":
      return file.readValue(field, oneOf(COORDINATIONS));
    case "candidate":
      return readLimits(file, field);
    case "overrides":
      return readOverrides(file, field, limits);
    case "regions": {
      const weights = file.readMap(field, undefined, "{ eu: 3, us: 1 }") ?? [];
      const read = Array.from(weights, ([region, weight]) => {
        return [region, file.readValue(weight, countTo(1_000))] as const;
      });
      return Object.fromEntries(read);
    }
    default:
      return file.readOption(field);
  }
}
