// Names an override in a message. A policy has the overrides of the main file first, and then the rows of its CSV file.

/** The overrides of a policy that are from its `overridesFile`. */
export interface CsvRows {
  readonly file: string;
  /** The index of the first row among all overrides of the policy. */
  readonly firstIndex: number;
  /** The line of each row. */
  readonly lines: readonly number[];
}

/** Returns "policies.api.overrides[2]", or "the row at customers.csv:17". */
export function nameOverride(policy: string, index: number, rows: CsvRows | undefined): string {
  const line = rows?.lines[index - rows.firstIndex];
  if (rows && line) return `the row at ${rows.file}:${line}`;
  return `policies.${policy}.overrides[${index}]`;
}
