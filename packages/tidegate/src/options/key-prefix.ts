// The prefix that all Redis keys of a store begin with.

import { optionError } from "./options.ts";
import type { FieldName } from "./problem.ts";

/** The prefix of Redis keys, if none is set. */
export const DEFAULT_KEY_PREFIX = "tidegate";

/** Returns `value` if it is a valid prefix of Redis keys; otherwise throws INVALID_OPTION naming `field`. */
export function validateKeyPrefix(field: FieldName, value: unknown): string {
  if (typeof value === "string" && /^[\w.:-]{1,64}$/.test(value)) return value;
  throw optionError(field, '1 to 64 letters, digits, ".", ":", "_" or "-"', value);
}
