// Collects the requests of a log in any order, and returns them in the order of time.
//
// Most logs have only whole seconds. Replayed as they are, all callers would arrive at the same instant. So each caller
// gets a fixed position within the second, and its requests of one second are spread over a short time from there.

import { ownCopy } from "tidegate/internal/options";
import type { ReplayedRequest } from "../scenario/replay.ts";
import { addTo } from "../world/sums.ts";
import { type Entry, ExternalSort } from "./external-sort.ts";

const SECOND_MS = 1_000;
/** By default, the requests of a caller in one second arrive within this time, like those for one web page. */
const BURST_MS = 20;
/** Its multiples, modulo 1, fill the range from 0 to 1 evenly. */
const GOLDEN_RATIO = 0.618_034;

export type LoggedRequest = Required<ReplayedRequest>;

export interface SortedRequests {
  /** Time of the first request, in milliseconds since the epoch. The times of the requests count from it. */
  readonly startMs: number;
  /** Time from the first request to the last. */
  readonly durationMs: number;
  readonly hasWholeSeconds: boolean;
  readonly requests: Iterable<LoggedRequest> & { readonly length: number };
  /** Returns the requests of some callers. With "evenly", those in one whole second are spread over all of it. */
  requestsOf(keys: ReadonlySet<string>, spread?: "evenly"): Iterable<LoggedRequest>;
  /** The number of requests by key. */
  readonly callers: ReadonlyMap<string, number>;
}

interface LoggedCaller {
  readonly key: string;
  readonly index: number;
  requests: number;
  firstMs: number;
  /** Its position in each second, from 0 to 1. */
  phase: number;
}

export class LoggedRequests {
  #hasWholeSeconds = true;
  #hasWholeMinutes = true;
  #startMs = Number.POSITIVE_INFINITY;
  /** The entries with the latest time. They give the duration of the log without a pass over all entries. */
  #latest: Entry[] = [];
  readonly #entries = new ExternalSort();
  readonly #callers: LoggedCaller[] = [];
  readonly #callersByKey = new Map<string, LoggedCaller>();

  get length(): number {
    return this.#entries.length;
  }

  get hasWholeMinutes(): boolean {
    return this.#hasWholeMinutes;
  }

  add({ atMs, key, cost }: LoggedRequest): void {
    const caller = this.#callersByKey.get(key) ?? this.#addCaller(key, atMs);
    caller.requests += 1;
    caller.firstMs = Math.min(caller.firstMs, atMs);

    const entry = { atMs, caller: caller.index, cost };
    this.#entries.add(entry);
    const latestMs = this.#latest[0]?.atMs ?? atMs;
    if (atMs > latestMs) this.#latest = [entry];
    else if (atMs === latestMs) this.#latest.push(entry);

    this.#startMs = Math.min(this.#startMs, Math.floor(atMs));
    this.#hasWholeSeconds &&= atMs % SECOND_MS === 0;
    this.#hasWholeMinutes &&= atMs % (60 * SECOND_MS) === 0;
  }

  /** Call it once, after the last request. There must be at least one. */
  finish(): SortedRequests {
    this.#callersByKey.clear();
    // Phases follow the order of arrival, because the order of the files must not change the result.
    const byArrival = this.#callers.toSorted((a, b) => a.firstMs - b.firstMs);
    for (const [rank, caller] of byArrival.entries()) caller.phase = (rank * GOLDEN_RATIO) % 1;

    return {
      startMs: this.#startMs,
      durationMs: this.#spread(this.#latest, BURST_MS).at(-1)!.atMs,
      hasWholeSeconds: this.#hasWholeSeconds,
      requests: { length: this.length, [Symbol.iterator]: () => this.#replay(BURST_MS) },
      requestsOf: (keys, spread) => {
        const isChosen = this.#callers.map(({ key }) => keys.has(key));
        return this.#replay(spread === "evenly" ? SECOND_MS : BURST_MS, isChosen);
      },
      callers: new Map(byArrival.map(({ key, requests }) => [key, requests])),
    };
  }

  #addCaller(key: string, firstMs: number): LoggedCaller {
    const caller = {
      // The key is a slice of its line, which it would keep in memory.
      key: ownCopy(key),
      index: this.#callers.length,
      requests: 0,
      firstMs,
      phase: 0,
    };
    this.#callers.push(caller);
    this.#callersByKey.set(caller.key, caller);
    return caller;
  }

  /** @param isChosen by the index of a caller. Default: all callers. */
  *#replay(spanMs: number, isChosen?: readonly boolean[]): Generator<LoggedRequest> {
    let simultaneous: Entry[] = [];
    for (const entry of this.#entries) {
      if (isChosen && !isChosen[entry.caller]) continue;
      if (simultaneous.length > 0 && entry.atMs !== simultaneous[0]?.atMs) {
        yield* this.#spread(simultaneous, spanMs);
        simultaneous = [];
      }
      simultaneous.push(entry);
    }
    yield* this.#spread(simultaneous, spanMs);
  }

  /** Turns entries of the same time into requests. With whole seconds, those of a caller are spread over `spanMs`. */
  #spread(entries: readonly Entry[], spanMs: number): LoggedRequest[] {
    if (!this.#hasWholeSeconds) {
      return entries.map((entry) => {
        return {
          atMs: entry.atMs - this.#startMs,
          key: this.#callerOf(entry).key,
          cost: entry.cost,
        };
      });
    }

    // Three requests of a caller with the phase 0.5 arrive at 490, 496.7 and 503.3 ms, if the span is 20 ms.
    const totals = new Map<number, number>();
    for (const { caller } of entries) addTo(totals, caller, 1);

    const placed = new Map<number, number>();
    const requests: LoggedRequest[] = [];
    for (const entry of entries) {
      const { key, index, phase } = this.#callerOf(entry);
      const fromMs = entry.atMs - this.#startMs + Math.floor(phase * (SECOND_MS - spanMs));
      const offsetMs = (spanMs * (placed.get(index) ?? 0)) / totals.get(index)!;
      requests.push({ atMs: fromMs + offsetMs, key, cost: entry.cost });
      addTo(placed, index, 1);
    }
    return requests.sort((a, b) => a.atMs - b.atMs);
  }

  #callerOf(entry: Entry): LoggedCaller {
    return this.#callers[entry.caller]!;
  }
}
