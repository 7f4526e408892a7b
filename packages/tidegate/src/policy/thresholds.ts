// Reads the options `nearLimit` and `thresholds` of a policy. Both are shares of a limit, such as "80%". A policy with
// `thresholds: { month: ["80%", "100%"] }` reports when a key has used that much of its limit named "month".

import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { optionError } from "../options/options.ts";
import type { FieldName } from "../options/problem.ts";
import { asRecord, isObjectLike } from "../platform/untyped.ts";
import type { PolicyOptions } from "./policy-options.ts";

interface WrittenPolicy {
  readonly name: string;
  readonly settings: Pick<PolicyOptions, "thresholds">;
}

/** Maximum number of thresholds of one limit. */
const MAX_THRESHOLDS = 10;

const QUOTA_ALGORITHMS: readonly CompiledLimit["algorithm"][] = [
  "fixed-window",
  "sliding-window",
  "sliding-log",
  "calendar-window",
];

/** Whether a limit is a window or a log. Only these can have thresholds, because they count all units for a period. */
export function isQuota({ algorithm }: CompiledLimit): boolean {
  return QUOTA_ALGORITHMS.includes(algorithm);
}

/**
 * Checks that `thresholds` is an object whose keys name quotas. resolveThresholds() checks its values.
 * @param quotaNames the names of all windows and logs of the policy and its plans.
 */
export function validateThresholds({ name, settings }: WrittenPolicy, quotaNames: string[]): void {
  const { thresholds = {} } = settings;
  const path = ["policies", name, "thresholds"];
  if (!isObjectLike(thresholds) || Array.isArray(thresholds)) {
    throw optionError(path, 'shares by name of a limit, such as { month: ["80%"] }', thresholds);
  }

  const unknownName = Object.keys(thresholds).find((limitName) => !quotaNames.includes(limitName));
  if (unknownName !== undefined) {
    const expected = "the name of a window or sliding-log limit in limits or plans";
    throw optionError([...path, unknownName], expected, unknownName);
  }
}

/** Returns the thresholds of one limit as numbers, ascending and without duplicates. */
export function resolveThresholds(
  policy: WrittenPolicy,
  limitName: string,
  limit: CompiledLimit,
): number[] {
  // This can run before validateThresholds(), so the option may be anything, even null.
  const { thresholds = {} } = policy.settings;
  if (!isQuota(limit) || !Object.hasOwn(asRecord(thresholds), limitName)) return [];

  const path = ["policies", policy.name, "thresholds", limitName];
  const written = thresholds[limitName];
  if (!Array.isArray(written) || written.length > MAX_THRESHOLDS) {
    throw optionError(path, `a list of up to ${MAX_THRESHOLDS} shares, such as ["80%"]`, written);
  }

  const shares = new Set(written.map((share, index) => readShare([...path, index], share)));
  return [...shares].sort((a, b) => a - b);
}

/** Reads a share: "80%", or a number above 0 and up to 1. */
export function readShare(field: FieldName, value: unknown): number {
  const share = typeof value === "string" ? parsePercentage(value) : value;
  if (typeof share === "number" && share > 0 && share <= 1) return share;
  throw optionError(field, 'a share such as "80%" or 0.8, above 0 and up to 1', value);
}

function parsePercentage(written: string): number | undefined {
  const match = /^(\d{1,3}(?:\.\d{1,3})?) ?%$/.exec(written.trim());
  // A division by 100 would round a second time. With the exponent, "1.1%" is exactly the number 0.011.
  return match === null ? undefined : Number(`${match[1]}e-2`);
}
