// Recorded requests, such as those of an access log, and their preparation for a replay.

import { validateCost, validateKey } from "tidegate/internal";
import { optionError } from "tidegate/internal/options";
import { asWritten, attempt, below, checkedText, type ReportProblem } from "tidegate-schema";

const MAX_REQUESTS = 5_000_000;
const MAX_KEYS = 1_000_000;

export const REQUESTS_EXPECTED = "a list of requests, such as [{ atMs: 0, key: a }]";

function validateTime(atMs: unknown): void {
  if (typeof atMs === "number" && Number.isFinite(atMs) && atMs >= 0) return;
  throw optionError("atMs", "milliseconds since the first request", atMs);
}

export const requestKey = checkedText(asWritten<string>((_, key) => validateKey(key)));

/** A recorded request. */
export interface ReplayedRequest {
  /** Milliseconds since the first request of the recording. */
  readonly atMs: number;
  readonly key: string;
  /** Units that the request takes. Default 1. */
  readonly cost?: number | undefined;
}

/** Recorded requests in order of time. Each typed array has one entry for each request. */
export interface Replay {
  /** Time since the start of the scenario. */
  readonly timesUs: Float64Array;
  /** Indexes into `names`. */
  readonly keyIndexes: Uint32Array;
  readonly costs: Float64Array;
  /** Each distinct key once. */
  readonly names: readonly string[];
}

interface ReplayOptions {
  /** The start and the end of the stream. */
  readonly fromUs: number;
  readonly untilUs: number;
  /** Multiplies the cost of each request. */
  readonly costFactor: number;
}

/** Checks requests up to the first invalid one, and sorts them. Those after the end of the stream are dropped. */
export function prepareReplay(
  requests: Iterable<ReplayedRequest>,
  options: ReplayOptions,
  report: ReportProblem,
): Replay {
  const { kept, keyIndexes, count } = readRequests(requests, options, report);

  const reject = (expected: string, got: string) =>
    report({ path: [], wrong: `must have ${expected}`, got });
  if (count === 0) reject("at least one request", "none");
  if (count > MAX_REQUESTS) reject(`${MAX_REQUESTS} requests at most`, "more");
  if (keyIndexes.size > MAX_KEYS) reject(`${MAX_KEYS} keys at most`, String(keyIndexes.size));

  // Servers log a request when it ends, so logs are not exactly in order of arrival.
  kept.sort((a, b) => a.atUs - b.atUs);
  return {
    timesUs: Float64Array.from(kept, ({ atUs }) => atUs),
    keyIndexes: Uint32Array.from(kept, ({ keyIndex }) => keyIndex),
    costs: Float64Array.from(kept, ({ cost }) => cost),
    names: [...keyIndexes.keys()],
  };
}

interface KeptRequest {
  readonly atUs: number;
  readonly keyIndex: number;
  readonly cost: number;
}

/** Stops at the first request that is invalid or one too many. `count` includes that one, and the dropped ones. */
function readRequests(
  requests: Iterable<ReplayedRequest>,
  { fromUs, untilUs, costFactor }: ReplayOptions,
  report: ReportProblem,
) {
  const kept: KeptRequest[] = [];
  const keyIndexes = new Map<string, number>();
  let count = 0;

  const readAll = () => {
    for (const request of requests) {
      count += 1;
      if (count > MAX_REQUESTS) return;

      const { atMs, key, cost } = validateRequest(request, costFactor);
      const atUs = fromUs + Math.round(atMs * 1_000);
      if (atUs >= untilUs) continue;

      const keyIndex = keyIndexes.get(key) ?? keyIndexes.size;
      keyIndexes.set(key, keyIndex);
      kept.push({ atUs, keyIndex, cost: cost * costFactor });
    }
  };
  const reportLastRequest: ReportProblem = (problem) => report(below([count - 1], problem));
  attempt(readAll, reportLastRequest);
  return { kept, keyIndexes, count };
}

/** There can be millions of requests, and a schema would check them several times more slowly. */
function validateRequest(
  request: ReplayedRequest,
  costFactor: number,
): ReplayedRequest & { readonly cost: number } {
  // Despite its type, a user's list may contain null.
  const { atMs, key, cost = 1 } = request ?? {};
  validateTime(atMs);
  validateKey(key);
  validateCost(cost);
  validateCost(cost * costFactor);
  return { atMs, key, cost };
}
