// Validates the results of an adapter. A mistake there could switch a limit off, so it is an error that names the rule.

import { show } from "../../options/problem.ts";
import { asRecord } from "../../platform/untyped.ts";
import type { Entry } from "./database.ts";

/** Returns the result of `get`. */
export function validateEntry(result: unknown): Entry | undefined {
  if (result === undefined || result === null) return undefined;

  const { value } = asRecord(result);
  if (typeof value === "string") return result as Entry;

  const got = value === undefined ? describe(result) : `${describe(value)} as the value`;
  throw new Error(
    `get() must return { value } with a string, or undefined for no entry, got ${got}`,
  );
}

/** Returns the result of `compareAndSet`, which was asked to write `value`. */
export function validateWritten(result: unknown, value: string): Entry | boolean {
  if (typeof result === "boolean") return result;
  if (asRecord(result).value === value) return result as Entry;

  const expected = "true, false, or the new entry with the value that it wrote";
  throw new Error(`compareAndSet() must return ${expected}, got ${describe(result)}`);
}

/** A stored value contains a user's key, so no string is shown. */
function describe(result: unknown): string {
  if (typeof result === "string") return "a string";
  return Array.isArray(result) ? "an array" : show(result);
}
