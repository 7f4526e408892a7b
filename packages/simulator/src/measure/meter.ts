// Measures a configuration and compares it with the ideal.

import type { Decision, Source } from "tidegate";
import { describeLimits } from "../reports/format-counts.ts";
import type { ConfigurationReport, StreamReport, WorstSecond } from "../reports/report.ts";
import { addTo, sum } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import { createIdeal } from "./ideal.ts";
import { LatencyHistogram } from "./latency-histogram.ts";
import type { RunSetup } from "./run-setup.ts";

/** Units of one key since the start. */
interface KeyUnits {
  /** Allowed by the ideal. */
  ideal: number;
  /** Allowed by the configuration. */
  allowed: number;
  /** In requests without an answer yet. */
  waiting: number;
  /** Largest deficit against the ideal at a denial. */
  missed: number;
  /** Whether the ideal has allowed all its requests. */
  isWithin: boolean;
  /** Number of requests that the configuration has denied. */
  denials: number;
  requests: number;
  /** Times of the first and the last denial. */
  firstMs: number;
  lastMs: number;
}

/** Units requested, allowed, and allowed by the ideal. */
export type Units = Pick<StreamReport, "units" | "allowedUnits" | "idealUnits">;

/** Interval lengths for the timeline. The shortest that gives at most `MAX_INTERVALS` intervals is used. */
const INTERVALS_MS = [100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 60_000, 300_000, 600_000];
const HOUR_MS = 3_600_000;
const MAX_LISTED_KEYS = 100;
/** Requests and events between two reports of progress. */
const PROGRESS_STEPS = 1_000;
const MAX_INTERVALS = 240;

/** Counts requests and decisions for the report. */
export class Meter {
  readonly deniedKeys = new Set<string>();
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #ideal;
  readonly #keys = new Map<string, KeyUnits>();
  readonly #latency = new LatencyHistogram();
  readonly #sources = new Map<Source, number>();
  readonly #traffic;
  readonly #timeline;
  /** Units by the second in which their request has arrived. */
  readonly #seconds = { allowed: new Map<number, number>(), ideal: new Map<number, number>() };
  #steps = 0;
  #requests = 0;
  #lost = 0;

  constructor(setup: RunSetup, time: VirtualTime) {
    const { durationUs, traffic, isReplay } = setup.scenario;
    this.#setup = setup;
    this.#time = time;
    this.#ideal = createIdeal(setup, time, (request, decision) => {
      if (decision.allowed) this.#allowedByIdeal(request);
      else this.#getOrCreateCount(request.key).isWithin = false;
      if (setup.isIdeal) this.answered(request, decision);
    });
    this.#traffic = traffic.map(({ name }) => ({
      name,
      units: 0,
      allowedUnits: 0,
      idealUnits: 0,
    }));
    // Most logs have whole seconds.
    const minMs = isReplay ? 1_000 : 0;
    const intervalMs =
      INTERVALS_MS.find(
        (length) => length >= minMs && durationUs / 1_000 / length <= MAX_INTERVALS,
      ) ?? HOUR_MS * Math.ceil(durationUs / 1_000 / HOUR_MS / MAX_INTERVALS);
    const zeros = () => new Array<number>(Math.ceil(durationUs / 1_000 / intervalMs)).fill(0);
    this.#timeline = {
      intervalMs,
      units: zeros(),
      allowedUnits: zeros(),
      idealUnits: zeros(),
      deniedRequests: zeros(),
      streams: traffic.map(zeros),
    };
    time.onEvent = () => this.#reportProgress();
  }

  #reportProgress(): void {
    if (this.#steps++ % PROGRESS_STEPS !== 0) return;
    const { progress, startUs, scenario } = this.#setup;
    progress?.(Math.min(Math.max(this.#time.nowUs - startUs, 0) / scenario.durationUs, 1));
  }

  /** Counts a new request, and decides it in the ideal limiter. */
  arrived(request: SimulatedRequest): void {
    const { atUs, key, units, stream } = request;
    this.#requests += 1;
    this.#reportProgress();
    const count = this.#getOrCreateCount(key);
    count.requests += 1;
    count.waiting += units;
    this.#traffic[stream]!.units += units;
    this.#addToInterval(this.#timeline.units, atUs, units);
    this.#ideal(request);
  }

  #allowedByIdeal({ atUs, key, units, stream }: SimulatedRequest): void {
    this.#getOrCreateCount(key).ideal += units;
    this.#traffic[stream]!.idealUnits += units;
    this.#addToInterval(this.#timeline.idealUnits, atUs, units);
    this.#addToSecond(this.#seconds.ideal, atUs, units);
  }

  /** Events after the end of the traffic count for the last interval. */
  #addToInterval(counts: number[], atUs: number, count: number): void {
    const interval = Math.floor(atUs / 1_000 / this.#timeline.intervalMs);
    counts[Math.min(interval, counts.length - 1)]! += count;
  }

  #addToSecond(seconds: Map<number, number>, atUs: number, units: number): void {
    // No second of the ideal is worse than its first, and a long log has millions of them.
    if (!this.#setup.isIdeal || atUs < 1e6) addTo(seconds, Math.floor(atUs / 1e6), units);
  }

  /** Counts the decision on a request. */
  answered(
    { atUs, key, units, stream }: SimulatedRequest,
    { allowed, source }: Pick<Decision, "allowed" | "source">,
  ): void {
    const nowUs = this.#time.nowUs - this.#setup.startUs;
    const count = this.#getOrCreateCount(key);
    count.waiting -= units;
    this.#latency.add(nowUs - atUs);
    addTo(this.#sources, source, 1);
    if (allowed) {
      count.allowed += units;
      this.#traffic[stream]!.allowedUnits += units;
      this.#addToInterval(this.#timeline.allowedUnits, nowUs, units);
      this.#addToInterval(this.#timeline.streams[stream]!, nowUs, units);
      this.#addToSecond(this.#seconds.allowed, atUs, units);
      return;
    }
    if (count.denials === 0) count.firstMs = atUs / 1_000;
    count.lastMs = atUs / 1_000;
    count.denials += 1;
    this.deniedKeys.add(key);
    this.#addToInterval(this.#timeline.deniedRequests, atUs, 1);
    // Requests without an answer may still be allowed, so they do not add to the deficit.
    count.missed = Math.max(count.missed, count.ideal - count.allowed - count.waiting);
  }

  /** Counts a request that will never be answered. */
  lost({ key, units }: SimulatedRequest): void {
    this.#lost += 1;
    this.#getOrCreateCount(key).waiting -= units;
  }

  /** Units requested, allowed, and allowed by the ideal so far. */
  units(): Units {
    return {
      units: sum(this.#traffic.map(({ units }) => units)),
      allowedUnits: sum(this.#traffic.map(({ allowedUnits }) => allowedUnits)),
      idealUnits: sum(this.#traffic.map(({ idealUnits }) => idealUnits)),
    };
  }

  /** Whether the ideal has allowed all requests of a key so far. */
  isWithin(key: string): boolean {
    return this.#getOrCreateCount(key).isWithin;
  }

  /** The meter counts no calls, messages or unanswered requests. A run that has some replaces those zeros. */
  measured(): Omit<ConfigurationReport, "verdicts"> {
    const { name, coordination, options } = this.#setup.configuration;
    const within = [...this.#keys.values()].filter(({ isWithin }) => isWithin);
    const { units, allowedUnits, idealUnits } = this.units();
    return {
      name,
      coordination,
      limits: describeLimits(options),
      requests: this.#requests,
      keys: this.#keys.size,
      denied: this.#denied(),
      units,
      allowedUnits,
      idealUnits,
      allowedOverIdeal: idealUnits === 0 ? null : allowedUnits / idealUnits,
      worstSecond: worstSecond(this.#seconds),
      worstKeyOver: [...this.#keys.values()].reduce(
        (max, { allowed, ideal }) => Math.max(max, (allowed - ideal) / Math.max(ideal, 1)),
        0,
      ),
      deniedEarlyUnits: sum(Array.from(this.#keys.values(), ({ missed }) => missed)),
      falseDenials: {
        requests: sum(within.map(({ denials }) => denials)),
        keys: within.filter(({ denials }) => denials > 0).length,
        keysWithinLimit: within.length,
      },
      lostRequests: this.#lost,
      latencyMs: this.#latency.report(),
      sources: Object.fromEntries(
        [...this.#sources].sort(([one], [other]) => (one < other ? -1 : 1)),
      ),
      traffic: this.#traffic,
      timeline: this.#timeline,
      unansweredRequests: 0,
      storeCalls: 0,
      keyUpdates: 0,
      messages: { sent: 0, sentBytes: 0, arrived: 0, arrivedBytes: 0 },
    };
  }

  #denied(): ConfigurationReport["denied"] {
    const denied = [...this.#keys]
      .filter(([, { denials }]) => denials > 0)
      .sort((a, b) => b[1].denials - a[1].denials);
    return {
      requests: sum(denied.map(([, { denials }]) => denials)),
      keys: denied.length,
      mostDenied: denied
        .slice(0, MAX_LISTED_KEYS)
        .map(([key, { denials, requests, firstMs, lastMs }]) => ({
          key,
          denials,
          requests,
          firstMs,
          lastMs,
        })),
    };
  }

  #getOrCreateCount(key: string): KeyUnits {
    let count = this.#keys.get(key);
    if (count === undefined) {
      count = {
        ideal: 0,
        allowed: 0,
        waiting: 0,
        missed: 0,
        isWithin: true,
        denials: 0,
        requests: 0,
        firstMs: 0,
        lastMs: 0,
      };
      this.#keys.set(key, count);
    }
    return count;
  }
}

function worstSecond({
  allowed,
  ideal,
}: Record<"allowed" | "ideal", Map<number, number>>): WorstSecond {
  const seconds = [0, ...allowed.keys()].map((second) => {
    const [allowedUnits = 0, idealUnits = 0] = [allowed.get(second), ideal.get(second)];
    return {
      second,
      allowedUnits,
      idealUnits,
      over: (allowedUnits - idealUnits) / Math.max(idealUnits, 1),
    };
  });
  return seconds.reduce((worst, next) => (next.over > worst.over ? next : worst));
}
