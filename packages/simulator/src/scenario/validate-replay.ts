// Checks recorded requests, such as those of an access log, and prepares them for replay.

import { validateCost, validateKey } from "tidegate/internal";
import type { OptionReader } from "tidegate/validation";
import type { ReplayedRequest, TrafficOptions } from "./scenario.ts";

/** Recorded requests in order of time. Request i has time `timesUs[i]`, key `names[keys[i]]` and cost `costs[i]`. */
export interface Replay {
  /** Time since the start of the scenario. */
  readonly timesUs: Float64Array;
  readonly keys: Uint32Array;
  readonly costs: Float64Array;
  readonly names: readonly string[];
}

interface Span {
  readonly fromUs: number;
  readonly untilUs: number;
}

const MAX_REQUESTS = 5_000_000;
const MAX_KEYS = 1_000_000;
const MAX_SPEED = 1_000_000;
const OTHERS = ["rate", "arrivals", "burst", "keys", "cost"] as const;

/** Checks the replay of a stream. Requests after the end of the stream are dropped. */
export function validateReplay(
  reader: OptionReader,
  field: string,
  options: TrafficOptions,
  { fromUs, untilUs }: Span,
): Replay {
  for (const name of OTHERS) {
    if (options[name] === undefined) continue;
    reader.report(`${field}.${name}`, `must be left out if the stream replays requests`);
  }
  const speedBounds = { least: 0.001, most: MAX_SPEED };
  const speed = reader.number(`${field}.speed`, options.speed, 1, speedBounds);
  const taken: { readonly atUs: number; readonly key: number; readonly cost: number }[] = [];
  const names = new Map<string, number>();
  for (const { atMs, key, cost } of readAll(reader, `${field}.requests`, options.requests)) {
    const atUs = fromUs + Math.round((atMs * 1_000) / speed);
    if (atUs >= untilUs) continue;
    const index = names.get(key) ?? names.size;
    names.set(key, index);
    taken.push({ atUs, key: index, cost });
  }
  if (names.size > MAX_KEYS) {
    reader.report(`${field}.requests`, `must have ${MAX_KEYS} keys at most, got ${names.size}`);
  }
  // Servers log a request when it ends, so logs are not exactly in order of arrival.
  taken.sort((one, other) => one.atUs - other.atUs);
  return {
    timesUs: Float64Array.from(taken, ({ atUs }) => atUs),
    keys: Uint32Array.from(taken, ({ key }) => key),
    costs: Float64Array.from(taken, ({ cost }) => cost),
    names: [...names.keys()],
  };
}

/** Yields the requests up to the first invalid one. */
function* readAll(
  reader: OptionReader,
  field: string,
  requests: TrafficOptions["requests"],
): Generator<Required<ReplayedRequest>> {
  if (typeof requests !== "object" || requests === null || !(Symbol.iterator in requests)) {
    const expected = "a list of requests, such as [{ atMs: 0, key: a }]";
    reader.refuse(field, expected, requests);
    return;
  }
  const before = reader.problems.length;
  let index = 0;
  for (const request of requests) {
    const path = `${field}[${index}]`;
    const { atMs, key, cost = 1 } = (request ?? {}) as Partial<ReplayedRequest>;
    if (typeof atMs !== "number" || !(atMs >= 0) || atMs === Number.POSITIVE_INFINITY) {
      const expected = "milliseconds since the first request";
      reader.refuse(`${path}.atMs`, expected, atMs);
    }
    reader.attempt(path, () => validateKey(key));
    reader.attempt(path, () => validateCost(cost));
    index += 1;
    if (index > MAX_REQUESTS) {
      reader.report(field, `must have ${MAX_REQUESTS} requests at most, got more`);
    }
    if (reader.problems.length > before) return;
    yield { atMs: atMs!, key: key!, cost };
  }
  if (index === 0) {
    reader.report(field, `must have at least one request, got none`);
  }
}
