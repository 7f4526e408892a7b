// All counts of a key must fit into one value of the database. Most algorithms keep a few numbers, but a log has an
// entry for each request, and a concurrency limit one for each permit. Such a limit is rejected if it cannot fit,
// because it would deny requests long before it is reached.

import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { type FieldName, invalid, pathOf } from "../../options/problem.ts";
import { KEPT_RECORD_BYTES } from "./own-records.ts";

/** It fits Deno KV, and a BLOB of MySQL. */
export const DEFAULT_VALUE_BYTES = 60_000;
/** The smallest value has room for the longest key and one record. */
export const VALUE_BYTES_RANGE = { min: 10_000, max: 16_000_000, whole: true };

/** The bytes of one entry, rounded up from 19 and 49. The rest is for the key itself. */
const ENTRY_BYTES: Readonly<Record<string, number>> = { "sliding-log": 20, concurrency: 50 };

/**
 * @param limits all that apply to one key together.
 * @throws TidegateError INVALID_OPTION naming `field`.
 */
export function requireFit(
  field: FieldName,
  limits: readonly CompiledLimit[],
  maxValueBytes: number,
): void {
  let bytes = KEPT_RECORD_BYTES;
  for (const { algorithm, limit } of limits) {
    bytes += (ENTRY_BYTES[algorithm] ?? 0) * limit;
  }
  if (bytes <= maxValueBytes) return;

  throw invalid({
    path: pathOf(field),
    wrong: `can need ${bytes} bytes for one key, but a value of the store has at most ${maxValueBytes}`,
    remedy:
      "use slidingWindow() in place of a large log, lower the limit, or raise maxValueBytes if the database allows it",
  });
}
