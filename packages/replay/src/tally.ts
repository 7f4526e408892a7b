// Counts the decisions of a replay for its report: by caller, and by interval of time.

import type { Log } from "./logs/log-reader.ts";
import type { LoggedRequest } from "./logs/replay-times.ts";
import type { DeniedCaller, Report } from "./reports/report.ts";

const MAX_LISTED_CALLERS = 100;
const MAX_INTERVALS = 240;
/** The shortest length that gives at most `MAX_INTERVALS` intervals is used. Longer ones are whole hours. */
const INTERVALS_MS = [1_000, 2_000, 5_000, 10_000, 20_000, 60_000, 300_000, 600_000];
const HOUR_MS = 3_600_000;

interface CallerCounts {
  denials: number;
  firstMs: number;
  lastMs: number;
}

export class Tally {
  readonly #log: Log;
  readonly #durationMs: number;
  readonly #intervalMs: number;
  readonly #units: number[];
  readonly #allowedUnits: number[];
  readonly #deniedRequests: number[];
  /** The callers in the order of their first request. The value is undefined until a caller is denied. */
  readonly #callers = new Map<string, CallerCounts | undefined>();

  constructor(log: Log) {
    this.#log = log;
    // The timeline includes the whole second of the last request.
    this.#durationMs = 1_000 * (Math.floor(log.durationMs / 1_000) + 1);
    this.#intervalMs = chooseIntervalMs(this.#durationMs);

    const zeros = () => new Array<number>(Math.ceil(this.#durationMs / this.#intervalMs)).fill(0);
    this.#units = zeros();
    this.#allowedUnits = zeros();
    this.#deniedRequests = zeros();
  }

  add({ atMs, key, cost }: LoggedRequest, allowed: boolean): void {
    if (!this.#callers.has(key)) this.#callers.set(key, undefined);

    const interval = Math.floor(atMs / this.#intervalMs);
    this.#units[interval]! += cost;
    if (allowed) {
      this.#allowedUnits[interval]! += cost;
      return;
    }

    this.#deniedRequests[interval]! += 1;
    const caller = this.#callers.get(key) ?? { denials: 0, firstMs: atMs, lastMs: atMs };
    caller.denials += 1;
    caller.lastMs = atMs;
    this.#callers.set(key, caller);
  }

  report(): Pick<Report, "durationMs" | "denied" | "timeline"> {
    const denied = this.listDenied();
    return {
      durationMs: this.#durationMs,
      denied: {
        requests: this.#deniedRequests.reduce((sum, denials) => sum + denials, 0),
        callers: denied.length,
        mostDenied: denied.slice(0, MAX_LISTED_CALLERS),
      },
      timeline: {
        intervalMs: this.#intervalMs,
        units: this.#units,
        allowedUnits: this.#allowedUnits,
        deniedRequests: this.#deniedRequests,
      },
    };
  }

  /** Returns the most denied caller first. Ties are in the order of their first request. */
  listDenied(): DeniedCaller[] {
    const denied: DeniedCaller[] = [];
    for (const [key, counts] of this.#callers) {
      if (counts !== undefined)
        denied.push({ key, requests: this.#log.callers.get(key)!, ...counts });
    }
    return denied.sort((a, b) => b.denials - a.denials);
  }
}

function chooseIntervalMs(durationMs: number): number {
  const fitting = INTERVALS_MS.find((ms) => durationMs / ms <= MAX_INTERVALS);
  return fitting ?? HOUR_MS * Math.ceil(durationMs / HOUR_MS / MAX_INTERVALS);
}
