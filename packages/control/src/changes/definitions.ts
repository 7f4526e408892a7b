// A definition is the form in which a change stores a policy or an override, and in which the admin API shows it: a
// policy without its overrides, or an override without its key.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import { toIso, toMs } from "../base/dates.ts";

export type PolicyDefinition = Omit<PolicyOptions, "overrides">;
export type OverrideDefinition = Omit<OverrideOptions, "key" | "until"> & {
  readonly until?: string;
};

/** Returns the definition of a policy. */
export function definePolicy({ overrides: _, ...definition }: PolicyOptions): PolicyDefinition {
  return definition;
}

/** Returns the definition of an override. A valid one without a plan or limits is either unlimited or a block. */
export function defineOverride({
  plan,
  limits,
  only,
  unlimited,
  until,
}: OverrideOptions): OverrideDefinition {
  // Unset fields are absent, not undefined, because the result is compared with definitions that were read from JSON.
  const end = until === undefined ? {} : { until: toIso(toMs(until)) };
  if (plan === undefined && limits === undefined) {
    return unlimited === true ? { unlimited, ...end } : { blocked: true, ...end };
  }
  return { ...(plan && { plan }), ...(limits && { limits }), ...(only && { only }), ...end };
}

/** Returns the end of an override, in milliseconds since the epoch. */
export function untilOf({ until }: Pick<OverrideOptions, "until">): number {
  return toMs(until ?? Number.POSITIVE_INFINITY);
}

/** Returns a policy with its overrides, as a file has it. */
export function defineWithOverrides(options: PolicyOptions): object {
  const overrides = (options.overrides ?? []).map((override) => ({
    key: override.key,
    ...defineOverride(override),
  }));
  const definition = definePolicy(options);
  return overrides.length === 0 ? definition : { ...definition, overrides };
}
