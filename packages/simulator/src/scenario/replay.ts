// Recorded requests, such as those of an access log, and their preparation for a replay.

import { validateCost, validateKey } from "tidegate/internal";
import { optionError } from "tidegate/internal/options";
import {
  asWritten,
  attempt,
  below,
  checked,
  checkedText,
  optional,
  type ReportProblem,
  type SectionOf,
  section,
} from "tidegate-schema";

export const MAX_REQUESTS = 5_000_000;
export const MAX_KEYS = 1_000_000;

export const REQUESTS_EXPECTED = "a list of requests, such as [{ atMs: 0, key: a }]";

function validateTime(atMs: unknown): void {
  if (Number.isFinite(atMs) && (atMs as number) >= 0) return;
  throw optionError("atMs", "milliseconds since the first request", atMs);
}

export const requestKey = checkedText(asWritten<string>((_, key) => validateKey(key)));

const entries = {
  /** Milliseconds since the first request of the recording. */
  atMs: checked(
    asWritten<number>((_, atMs) => validateTime(atMs)),
    { type: "number" },
  ),
  key: requestKey,
  /** Units that the request takes. Default 1. */
  cost: optional(
    checked(
      asWritten<number>((_, cost) => validateCost(cost)),
      { type: "integer" },
    ),
  ),
};

/** A recorded request. @interface */
export type ReplayedRequest = SectionOf<typeof entries>;

export const replayedRequest = section(entries, "{ atMs: 0, key: a }");

/** Recorded requests in order of time. Request i has time `timesUs[i]`, key `names[keys[i]]` and cost `costs[i]`. */
export interface Replay {
  /** Time since the start of the scenario. */
  readonly timesUs: Float64Array;
  readonly keys: Uint32Array;
  readonly costs: Float64Array;
  readonly names: readonly string[];
  /** Number of requests after the end of the stream. */
  readonly dropped: number;
}

/** Checks requests up to the first invalid one, and sorts them. Those after the end of the stream are dropped. */
export function prepareReplay(
  requests: Iterable<ReplayedRequest>,
  { fromUs, untilUs, factor }: Readonly<Record<"fromUs" | "untilUs" | "factor", number>>,
  report: ReportProblem,
): Replay {
  const taken: { readonly atUs: number; readonly key: number; readonly cost: number }[] = [];
  const names = new Map<string, number>();
  let count = 0;
  // There can be millions, so this calls the checks without their schema, which takes several times as long.
  const takeAll = () => {
    for (const request of requests) {
      count += 1;
      if (count > MAX_REQUESTS) return;
      const { atMs, key, cost = 1 } = request ?? {};
      validateTime(atMs);
      validateKey(key);
      validateCost(cost);
      validateCost(cost * factor);
      const atUs = fromUs + Math.round(atMs * 1_000);
      if (atUs >= untilUs) continue;
      if (!names.has(key)) names.set(key, names.size);
      taken.push({ atUs, key: names.get(key)!, cost: cost * factor });
    }
  };
  attempt(takeAll, (problem) => report(below([count - 1], problem)));
  const reject = (expected: string, got: string) =>
    report({ path: [], wrong: `must have ${expected}`, got });
  if (count === 0) reject("at least one request", "none");
  if (count > MAX_REQUESTS) reject(`${MAX_REQUESTS} requests at most`, "more");
  if (names.size > MAX_KEYS) reject(`${MAX_KEYS} keys at most`, String(names.size));
  // Servers log a request when it ends, so logs are not exactly in order of arrival.
  taken.sort((one, other) => one.atUs - other.atUs);
  return {
    timesUs: Float64Array.from(taken, ({ atUs }) => atUs),
    keys: Uint32Array.from(taken, ({ key }) => key),
    costs: Float64Array.from(taken, ({ cost }) => cost),
    names: [...names.keys()],
    dropped: count - taken.length,
  };
}
