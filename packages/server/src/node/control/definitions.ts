// Converts between the options of the library and definitions: the same as plain data, in the form of the file.

import type { Limit, OverrideOptions, PolicyOptions } from "tidegate";
import { definitionOfLimit } from "tidegate/validation";
import { toIso, toMs } from "../../base/dates.ts";
import { sayLimit } from "../../base/words.ts";
import { createLimits } from "../../config/read-limits.ts";
import type { LimitDefinition, OverrideDefinition, PolicyDefinition } from "../resources.ts";

export function definePolicy({
  overrides: _,
  limits,
  candidate,
  ...rest
}: PolicyOptions): PolicyDefinition {
  return {
    limits: limits.map(definitionOfLimit),
    ...(candidate && { candidate: candidate.map(definitionOfLimit) }),
    ...rest,
  };
}

export function defineOverride({ limits, unlimited, until }: OverrideOptions): OverrideDefinition {
  const end = until === undefined ? {} : { until: toIso(toMs(until)) };
  if (limits !== undefined) return { limits: limits.map(definitionOfLimit), ...end };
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

const limitsOf = (definitions: readonly LimitDefinition[]) => definitions.flatMap(createLimits);

export function toPolicyOptions({ limits, candidate, ...rest }: PolicyDefinition): PolicyOptions {
  return {
    limits: limitsOf(limits),
    ...(candidate && { candidate: limitsOf(candidate) }),
    ...rest,
  };
}

export function toOverrideOptions(
  key: string,
  { limits, ...rest }: OverrideDefinition,
): OverrideOptions {
  return { key, ...(limits && { limits: limitsOf(limits) }), ...rest };
}

export function summarizeLimits(limits: readonly Limit[]): string {
  return limits.map(sayLimit).join("; ");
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
