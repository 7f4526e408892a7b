// The options `nearLimit` and `thresholds` of a policy, which are shares of its limits.

import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { optionError } from "../options/options.ts";
import type { FieldName } from "../options/problem.ts";
import type { PolicyBase } from "./policy-options.ts";

const MAX_SHARES = 10;
const QUOTAS: readonly CompiledLimit["algorithm"][] = [
  "fixed-window",
  "sliding-window",
  "sliding-log",
  "calendar-window",
];

/** Reads a share: "80%", or a number above 0 and up to 1. */
export function readShare(field: FieldName, value: unknown): number {
  const percent =
    typeof value === "string" ? /^(\d{1,3}(?:\.\d{1,3})?) ?%$/.exec(value.trim()) : null;
  const share = percent === null ? value : Number(`${percent[1]}e-2`);
  if (typeof share === "number" && share > 0 && share <= 1) return share;
  throw optionError(field, 'a share such as "80%" or 0.8, above 0 and up to 1', value);
}

/** Whether a limit is a window or a log. Only these count all units, and keep them for a period. */
export function isQuota({ algorithm }: CompiledLimit): boolean {
  return QUOTAS.includes(algorithm);
}

/** Returns the shares of the limit `limitName`, ascending. */
export function resolveThresholds(
  base: PolicyBase,
  limitName: string,
  limit: CompiledLimit,
): number[] {
  const { thresholds = {} } = base.settings;
  const path = ["policies", base.name, "thresholds", limitName];
  const shares =
    isQuota(limit) && Object.hasOwn(Object(thresholds), limitName) ? thresholds[limitName] : [];
  if (!Array.isArray(shares) || shares.length > MAX_SHARES)
    throw optionError(path, `a list of up to ${MAX_SHARES} shares, such as ["80%"]`, shares);
  return [...new Set(shares.map((share, at) => readShare([...path, at], share)))].sort(
    (a, b) => a - b,
  );
}

/** @param quotas the names of all windows and logs of the policy and its plans. */
export function validateThresholds({ name, settings }: PolicyBase, quotas: string[]): void {
  const { thresholds = {} } = settings;
  const path = ["policies", name, "thresholds"];
  if (Object(thresholds) !== thresholds || Array.isArray(thresholds))
    throw optionError(path, 'shares by name of a limit, such as { month: ["80%"] }', thresholds);
  for (const limitName of Object.keys(thresholds))
    if (!quotas.includes(limitName))
      throw optionError(
        [...path, limitName],
        "the name of a window or sliding-log limit in limits or plans",
        limitName,
      );
}
