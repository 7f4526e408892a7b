// Collects the requests of a log in any order, and returns them in the order of time.

import { ownCopy } from "tidegate/internal/options";
import type { ReplayedRequest } from "../scenario/replay.ts";
import { type Entry, ExternalSort } from "./external-sort.ts";

/** If a log has whole seconds, the requests of a caller in one second arrive within this time, as those of a page. */
const BURST_MS = 20;

export type LoggedRequest = Required<ReplayedRequest>;

interface Caller {
  readonly key: string;
  requests: number;
  /** Its position in each second, from 0 to 1, so that callers neither arrive together nor change their pace. */
  phase: number;
}

export class LoggedRequests {
  hasWholeMinutes = true;
  #hasWholeSeconds = true;
  #startMs = Number.POSITIVE_INFINITY;
  readonly #entries = new ExternalSort();
  readonly #callers: Caller[] = [];
  readonly #indexes = new Map<string, number>();

  add({ atMs, key, cost }: LoggedRequest): void {
    let caller = this.#indexes.get(key);
    if (caller === undefined) {
      // A slice would keep its whole line in memory.
      const copy = ownCopy(key);
      caller = this.#callers.push({ key: copy, requests: 0, phase: 0 }) - 1;
      this.#indexes.set(copy, caller);
    }
    this.#entries.add({ atMs, caller, cost });
    this.#startMs = Math.min(this.#startMs, Math.floor(atMs));
    this.#hasWholeSeconds &&= atMs % 1_000 === 0;
    this.hasWholeMinutes &&= atMs % 60_000 === 0;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** Call it once, after the last request. */
  finish() {
    this.#indexes.clear();
    const byArrival: Caller[] = [];
    let last: Entry[] = [];
    for (last of this.#groupByTime()) {
      for (const entry of last) {
        const caller = this.#callers[entry.caller]!;
        if (caller.requests++ > 0) continue;
        // Multiples of the golden ratio fill a range evenly.
        caller.phase = (byArrival.length * 0.618_034) % 1;
        byArrival.push(caller);
      }
    }
    return {
      startMs: this.#startMs,
      durationMs: this.#spread(last, BURST_MS).at(-1)!.atMs,
      hasWholeSeconds: this.#hasWholeSeconds,
      requests: { length: this.length, [Symbol.iterator]: () => this.#replay(BURST_MS) },
      evenRequests: { [Symbol.iterator]: () => this.#replay(1_000) },
      callers: new Map(byArrival.map(({ key, requests }) => [key, requests])),
    };
  }

  *#replay(spanMs: number): Generator<LoggedRequest> {
    for (const group of this.#groupByTime()) yield* this.#spread(group, spanMs);
  }

  *#groupByTime(): Generator<Entry[]> {
    let group: Entry[] = [];
    for (const entry of this.#entries) {
      if (group.length > 0 && entry.atMs !== group[0]!.atMs) {
        yield group;
        group = [];
      }
      group.push(entry);
    }
    yield group;
  }

  /** If the log has whole seconds, spreads the requests that each caller has in this second over `spanMs`. */
  #spread(group: readonly Entry[], spanMs: number): LoggedRequest[] {
    const atMs = group[0]!.atMs - this.#startMs;
    if (!this.#hasWholeSeconds)
      return group.map(({ caller, cost }) => ({ atMs, key: this.#callers[caller]!.key, cost }));
    const spread: LoggedRequest[] = [];
    for (const entries of Map.groupBy(group, ({ caller }) => caller).values()) {
      const { key, phase } = this.#callers[entries[0]!.caller]!;
      const fromMs = atMs + Math.floor(phase * (1_000 - spanMs));
      for (let rank = 0; rank < entries.length; rank += 1)
        spread.push({
          atMs: fromMs + (spanMs * rank) / entries.length,
          key,
          cost: entries[rank]!.cost,
        });
    }
    return spread.sort((a, b) => a.atMs - b.atMs);
  }
}
