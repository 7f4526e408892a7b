// Policies and overrides as the admin API shows them: without the overrides of a policy or the key of an override, and
// in words.

import type { Limit, OverrideOptions, PolicyOptions } from "tidegate";
import { describeLimit } from "tidegate/validation";
import { toIso, toMs } from "../../base/dates.ts";
import type { OverrideDefinition, PolicyDefinition } from "../resources.ts";

export function definePolicy({ overrides: _, ...definition }: PolicyOptions): PolicyDefinition {
  return definition;
}

export function defineOverride({ limits, unlimited, until }: OverrideOptions): OverrideDefinition {
  // Absent, not undefined: the result is compared with definitions that were read from JSON.
  const end = until === undefined ? {} : { until: toIso(toMs(until)) };
  if (limits !== undefined) return { limits, ...end };
  return unlimited === true ? { unlimited, ...end } : { blocked: true, ...end };
}

/** Returns a policy with its overrides, as a file has it. */
export function defineWithOverrides(options: PolicyOptions): object {
  const overrides = (options.overrides ?? []).map((one) => ({
    key: one.key,
    ...defineOverride(one),
  }));
  return { ...definePolicy(options), ...(overrides.length > 0 && { overrides }) };
}

export function summarizeLimits(limits: readonly Limit[]): string {
  return limits.map(describeLimit).join("; ");
}

export function summarizePolicy({ limits, candidate, shadow }: PolicyOptions): string {
  const tried = candidate === undefined ? "" : ` (candidate: ${summarizeLimits(candidate)})`;
  return `${summarizeLimits(limits)}${shadow === true ? " (shadow)" : ""}${tried}`;
}

export function summarizeOverride({ limits, unlimited, until }: OverrideOptions): string {
  const effect =
    limits === undefined ? (unlimited === true ? "unlimited" : "blocked") : summarizeLimits(limits);
  return until === undefined ? effect : `${effect} until ${toIso(toMs(until))}`;
}
