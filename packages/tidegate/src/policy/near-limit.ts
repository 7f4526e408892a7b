// The option `nearLimit` of a policy.

import { optionError } from "../options/options.ts";
import type { FieldName } from "../options/problem.ts";

const DEFAULT_NEAR_LIMIT = 0.8;

/** Reads a share: "80%", or a number above 0 and up to 1. */
export function validateNearLimit(field: FieldName, value: unknown): number {
  if (value === undefined) return DEFAULT_NEAR_LIMIT;
  const percent =
    typeof value === "string" ? /^(\d{1,3}(?:\.\d{1,3})?) ?%$/.exec(value.trim()) : null;
  const share = percent === null ? value : Number(percent[1]) / 100;
  if (typeof share === "number" && share > 0 && share <= 1) return share;
  throw optionError(field, 'a share such as "80%" or 0.8, above 0 and up to 1', value);
}
