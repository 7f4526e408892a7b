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
  readonly index: number;
  firstMs: number;
  /** Its position in each second, from 0 to 1, so that callers neither arrive together nor change their pace. */
  phase: number;
  /** Its requests in the second that is being spread, and how many of them have their time already. */
  inSecond: number;
  placed: number;
}

export class LoggedRequests {
  hasWholeMinutes = true;
  #hasWholeSeconds = true;
  #startMs = Number.POSITIVE_INFINITY;
  /** The entries with the latest time. */
  #last: Entry[] = [];
  readonly #entries = new ExternalSort();
  readonly #callers: Caller[] = [];
  readonly #byKey = new Map<string, Caller>();

  add({ atMs, key, cost }: LoggedRequest): void {
    let caller = this.#byKey.get(key);
    if (caller === undefined) {
      const index = this.#callers.length;
      // A slice would keep its whole line in memory.
      caller = {
        key: ownCopy(key),
        index,
        requests: 0,
        firstMs: atMs,
        phase: 0,
        inSecond: 0,
        placed: 0,
      };
      this.#callers.push(caller);
      this.#byKey.set(caller.key, caller);
    }
    caller.requests += 1;
    caller.firstMs = Math.min(caller.firstMs, atMs);
    const entry = { atMs, caller: caller.index, cost };
    this.#entries.add(entry);
    const lastMs = this.#last[0]?.atMs ?? atMs;
    if (atMs > lastMs) this.#last = [entry];
    else if (atMs === lastMs) this.#last.push(entry);
    this.#startMs = Math.min(this.#startMs, Math.floor(atMs));
    this.#hasWholeSeconds &&= atMs % 1_000 === 0;
    this.hasWholeMinutes &&= atMs % 60_000 === 0;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** Call it once, after the last request. */
  finish() {
    this.#byKey.clear();
    // The order of the files must not change the result.
    const byArrival = this.#callers.toSorted((a, b) => a.firstMs - b.firstMs);
    // Multiples of the golden ratio fill a range evenly.
    for (const [rank, caller] of byArrival.entries()) caller.phase = (rank * 0.618_034) % 1;
    return {
      startMs: this.#startMs,
      durationMs: this.#spread(this.#last, BURST_MS).at(-1)!.atMs,
      hasWholeSeconds: this.#hasWholeSeconds,
      requests: { length: this.length, [Symbol.iterator]: () => this.#replay(BURST_MS) },
      requestsOf: (keys: ReadonlySet<string>, spread?: "evenly") =>
        this.#replay(
          spread ? 1_000 : BURST_MS,
          this.#callers.map(({ key }) => keys.has(key)),
        ),
      callers: new Map(byArrival.map(({ key, requests }) => [key, requests])),
    };
  }

  /** @param isChosen by the index of a caller. Default: all callers. */
  *#replay(spanMs: number, isChosen?: readonly boolean[]): Generator<LoggedRequest> {
    let group: Entry[] = [];
    for (const entry of this.#entries) {
      if (isChosen?.[entry.caller] === false) continue;
      if (group.length > 0 && entry.atMs !== group[0]!.atMs) {
        yield* this.#spread(group, spanMs);
        group = [];
      }
      group.push(entry);
    }
    if (group.length > 0) yield* this.#spread(group, spanMs);
  }

  /** If the log has whole seconds, spreads the requests that each caller has in this second over `spanMs`. */
  #spread(group: readonly Entry[], spanMs: number): LoggedRequest[] {
    const atMs = group[0]!.atMs - this.#startMs;
    if (!this.#hasWholeSeconds)
      return group.map(({ caller, cost }) => ({ atMs, key: this.#callers[caller]!.key, cost }));
    for (const { caller } of group) this.#callers[caller]!.inSecond += 1;
    const spread = group.map((entry) => {
      const caller = this.#callers[entry.caller]!;
      const fromMs = atMs + Math.floor(caller.phase * (1_000 - spanMs));
      const offsetMs = (spanMs * caller.placed++) / caller.inSecond;
      if (caller.placed === caller.inSecond) caller.placed = caller.inSecond = 0;
      return { atMs: fromMs + offsetMs, key: caller.key, cost: entry.cost };
    });
    return spread.sort((a, b) => a.atMs - b.atMs);
  }
}
