// A definition is the form in which a change stores a policy or an override, and in which the admin API shows it: a
// policy without its overrides, or an override without its key.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import { type ChangedOverride, readBillingDay } from "tidegate/internal/options";
import { toIso, toMs } from "../base/dates.ts";

export type PolicyDefinition = Omit<PolicyOptions, "overrides">;
export type OverrideDefinition = Omit<ChangedOverride, "key" | "until"> & {
  readonly until?: string;
};

/** The value of one of a key's settings: an override that has only this setting. See OverrideLayer for the flags. */
export type SettingValue = OverrideDefinition & {
  readonly blocksAll?: boolean;
  readonly hidesWritten?: boolean;
};

/** Values by the name of their cell; see settings.ts. Null empties a cell. */
export type Cells = Readonly<Record<string, SettingValue | null>>;

/** Returns the definition of a policy. */
export function definePolicy({ overrides: _, ...definition }: PolicyOptions): PolicyDefinition {
  return definition;
}

/** Returns the definition of a valid override. */
export function defineOverride(override: Omit<ChangedOverride, "key">): OverrideDefinition {
  const { plan, limits, off, only, billingDay, unlimited, blocked, until } = override;
  // Unset fields are absent, not undefined, because the result is compared with definitions that were read from JSON.
  return {
    ...(plan && { plan }),
    ...(limits && { limits }),
    ...(off && { off }),
    ...(only && { only }),
    ...(unlimited && { unlimited }),
    ...(blocked && { blocked }),
    ...(billingDay && { billingDay: readBillingDay("billingDay", billingDay) }),
    ...(until !== undefined && { until: toIso(toMs(until)) }),
  };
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
