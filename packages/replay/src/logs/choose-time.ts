// Chooses the field of a log with the time of each request. That is a date, or it counts from the start of the
// recording. The values decide, because a field that is named "ms" may as well be a duration.

import { isMostly, listWithExamples, RejectedLog, type Sample, valuesOf } from "./log-sample.ts";
import { MIN_DATE_MS, parseInstant } from "./parse-instant.ts";

/** The standard name: each format maps it to its usual field for the time. */
const STANDARD_TIME = "time";
/** The fields that are expected to have a time. Only these may count from the start of the recording. */
export const USUAL_TIME_FIELDS = [STANDARD_TIME, "ms"];

const MAX_DATE_MS = Date.UTC(2100, 0);
/** A field counts as rising if it rises more than this many times as often as it falls. */
const RISES_PER_FALL = 3;

/**
 * @param names the fields of the log that are not in use yet.
 * @throws RejectedLog with the candidates, if the choice is ambiguous.
 */
export function chooseTime(sample: Sample, names: readonly string[]): string {
  const hasDates = (name: string) => isMostly(timesIn(sample, name), isDate);
  if (hasDates(STANDARD_TIME)) return STANDARD_TIME;

  // Small numbers are either times since the start of the recording, which rise, or durations.
  const numberFields = USUAL_TIME_FIELDS.filter(
    (name) => !hasDates(name) && isMostly(timesIn(sample, name), (ms) => ms !== undefined),
  );
  const risingFields = numberFields.filter((name) => isRising(timesIn(sample, name)));

  const candidates = [...names.filter(hasDates), ...risingFields];
  if (candidates.length > 1) throw askForTime(candidates, sample);
  return candidates[0] ?? chooseWithoutCandidate(sample, names, numberFields[0]);
}

/** @param numberField a usual field for the time whose numbers do not rise, if there is one. */
function chooseWithoutCandidate(
  sample: Sample,
  names: readonly string[],
  numberField: string | undefined,
): string {
  // If no field looks like a time, each line will report that it lacks one.
  if (numberField === undefined) return STANDARD_TIME;

  // If it is the only field left and never changes, all requests simply came at the same moment.
  const isConstant = new Set(timesIn(sample, numberField)).size === 1;
  if (names.length === 1 && isConstant) return numberField;
  throw askForTime(names, sample);
}

/** Returns the values of a field in milliseconds; undefined for each that is not a time. */
function timesIn(sample: Sample, name: string): (number | undefined)[] {
  return valuesOf(sample, name).map(parseInstant);
}

function isDate(ms: number | undefined): boolean {
  return ms !== undefined && ms >= MIN_DATE_MS && ms < MAX_DATE_MS;
}

/** The time since the start of a recording rarely falls from one line to the next. A duration often does. */
function isRising(times: readonly (number | undefined)[]): boolean {
  // A step from or to an invalid time is NaN, which neither rises nor falls.
  const steps = times.slice(1).map((ms, index) => Number(ms) - Number(times[index]));
  const rises = steps.filter((step) => step > 0).length;
  const falls = steps.filter((step) => step < 0).length;
  return steps.length === 0 || rises > RISES_PER_FALL * falls;
}

function askForTime(names: readonly string[], sample: Sample): RejectedLog {
  return new RejectedLog(
    `has no field that is clearly the time; choose one with --time: ${listWithExamples(names, sample)}`,
  );
}
