// The first lines of a log, from which the fields with the caller and the time are chosen.

import { show } from "tidegate/internal/options";
import type { SplitLine } from "./line-fields.ts";

/** Its message is the end of a sentence that begins with the name of the log, such as "has no requests". */
export class RejectedLog extends Error {}

export type Sample = readonly SplitLine[];

/** Bounds the work if the lines have ever new names. */
const MAX_NAMES = 200;
const MAX_LISTED_FIELDS = 20;

/** Returns the names of the fields as the log has them, except for those that are already in use. */
export function listNames(sample: Sample, inUse: readonly (string | undefined)[]): string[] {
  const names = new Set(sample.flatMap(({ names }) => names));
  // An empty column of a table has no name.
  for (const name of ["", ...inUse]) names.delete(name?.toLowerCase() ?? "");
  return [...names].slice(0, MAX_NAMES);
}

export function listWithExamples(names: readonly string[], sample: Sample): string {
  const listed = names.slice(0, MAX_LISTED_FIELDS);
  return listed.map((name) => `${name} (${show(valuesOf(sample, name)[0])})`).join(", ");
}

export function valuesOf(sample: Sample, name: string): unknown[] {
  return sample.map(({ fields }) => fields(name)).filter((value) => value !== undefined);
}

export function isMostly<Value>(
  values: readonly Value[],
  test: (value: Value) => unknown,
): boolean {
  return values.filter(test).length > values.length / 2;
}
