// Reads the options of a call that are durations, such as `ttl` and `maxWait`.

import { recordUs } from "../policy/policy-settings.ts";
import { rejectBareNumber, requestError } from "../policy/request.ts";

/** Parses a duration among the options of a call, such as "30s". */
export function readDurationUs(field: string, duration: unknown, defaultMs: number): number {
  rejectBareNumber(field, duration);

  try {
    return recordUs(field, duration, defaultMs);
  } catch {
    throw requestError(field, 'a duration such as "30s", of at most 1d', duration);
  }
}
