// Measures a configuration and compares it with the ideal.

import type { Decision, Source } from "tidegate";
import { sayLimits } from "../reports/counts.ts";
import type {
  ConfigurationReport,
  StreamReport,
  Timeline,
  WorstSecond,
} from "../reports/report.ts";
import { addTo, sum } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import { FairShares } from "./fair-shares.ts";
import { createIdeal } from "./ideal.ts";
import { LatencyHistogram } from "./latency-histogram.ts";
import type { Subject } from "./subject.ts";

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
}

/** The part of the report that the meter fills in. */
export type Measured = Omit<
  ConfigurationReport,
  | ("name" | "coordination" | "unansweredRequests" | "storeCalls" | "keyUpdates")
  | ("messages" | "verdicts")
>;

/** Units requested, allowed, and allowed by the ideal. */
export type Units = Pick<StreamReport, "units" | "allowedUnits" | "idealUnits">;

/** Interval lengths for the timeline. The shortest that gives at most `MAX_INTERVALS` intervals is used. */
const INTERVALS_MS = [100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 60_000];
const MAX_INTERVALS = 240;

/** Counts requests and decisions for the report. */
export class Meter {
  readonly #subject: Subject;
  readonly #time: VirtualTime;
  readonly #ideal;
  readonly #keys = new Map<string, KeyUnits>();
  readonly #latency = new LatencyHistogram();
  readonly #shares: FairShares;
  readonly #sources = new Map<Source, number>();
  readonly #traffic;
  readonly #intervals: Series;
  readonly #seconds: Series;
  #requests = 0;
  #lost = 0;

  constructor(subject: Subject, time: VirtualTime) {
    const { durationUs, traffic } = subject.scenario;
    this.#subject = subject;
    this.#time = time;
    this.#ideal = createIdeal(subject, time, (request, allowed) => {
      if (allowed) this.#allowedByIdeal(request);
      else this.#countOf(request.key).isWithin = false;
    });
    this.#shares = new FairShares(subject);
    this.#traffic = traffic.map(({ name }) => ({
      name,
      units: 0,
      allowedUnits: 0,
      idealUnits: 0,
    }));
    const intervalMs =
      INTERVALS_MS.find((length) => durationUs / 1_000 / length <= MAX_INTERVALS) ?? 60_000;
    this.#intervals = new Series(intervalMs, durationUs, traffic.length);
    this.#seconds = new Series(1_000, durationUs);
  }

  /** Counts a new request, and decides it in the ideal limiter. */
  arrived(request: SimulatedRequest): void {
    const { atUs, key, units, stream } = request;
    this.#requests += 1;
    this.#countOf(key).waiting += units;
    this.#traffic[stream]!.units += units;
    this.#intervals.add("units", atUs, units);
    this.#shares.arrived(request);
    this.#ideal(request);
  }

  #allowedByIdeal({ atUs, key, units, stream }: SimulatedRequest): void {
    this.#countOf(key).ideal += units;
    this.#traffic[stream]!.idealUnits += units;
    this.#intervals.add("idealUnits", atUs, units);
    this.#seconds.add("idealUnits", atUs, units);
  }

  /** Counts the decision on a request. */
  answered(
    { atUs, key, units, stream }: SimulatedRequest,
    { allowed, source }: Pick<Decision, "allowed" | "source">,
  ): void {
    const nowUs = this.#time.nowUs - this.#subject.startUs;
    const count = this.#countOf(key);
    count.waiting -= units;
    this.#latency.add(nowUs - atUs);
    addTo(this.#sources, source, 1);
    if (allowed) {
      count.allowed += units;
      this.#traffic[stream]!.allowedUnits += units;
      this.#intervals.add("allowedUnits", nowUs, units);
      this.#intervals.add(stream, nowUs, units);
      this.#seconds.add("allowedUnits", nowUs, units);
      return;
    }
    count.denials += 1;
    // Requests without an answer may still be allowed, so they do not add to the deficit.
    count.missed = Math.max(count.missed, count.ideal - count.allowed - count.waiting);
  }

  /** Counts a request that will never be answered. */
  lost({ key, units }: SimulatedRequest): void {
    this.#lost += 1;
    this.#countOf(key).waiting -= units;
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
    return this.#countOf(key).isWithin;
  }

  measured(): Measured {
    const within = [...this.#keys.values()].filter(({ isWithin }) => isWithin);
    const { units, allowedUnits, idealUnits } = this.units();
    return {
      limits: sayLimits(this.#subject.configuration.options),
      requests: this.#requests,
      units,
      allowedUnits,
      idealUnits,
      allowedOverIdeal: idealUnits === 0 ? null : allowedUnits / idealUnits,
      worstSecond: worstSecond(this.#seconds.timeline),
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
      traffic: this.#shares.addTo(this.#traffic),
      timeline: this.#intervals.timeline,
    };
  }

  #countOf(key: string): KeyUnits {
    let count = this.#keys.get(key);
    if (count === undefined) {
      count = { ideal: 0, allowed: 0, waiting: 0, missed: 0, isWithin: true, denials: 0 };
      this.#keys.set(key, count);
    }
    return count;
  }
}

/** Units per interval. Events after the end of the traffic count for the last interval. */
class Series {
  readonly timeline;

  constructor(intervalMs: number, durationUs: number, streams = 0) {
    const zeros = () => new Array<number>(Math.ceil(durationUs / 1_000 / intervalMs)).fill(0);
    this.timeline = {
      intervalMs,
      units: zeros(),
      allowedUnits: zeros(),
      idealUnits: zeros(),
      streams: Array.from({ length: streams }, zeros),
    };
  }

  /** @param name of a count, or the index of a stream. */
  add(
    name: Exclude<keyof Timeline, "intervalMs" | "streams"> | number,
    atUs: number,
    count: number,
  ): void {
    const { intervalMs, streams } = this.timeline;
    const counts = typeof name === "number" ? streams[name]! : this.timeline[name];
    counts[Math.min(Math.floor(atUs / 1_000 / intervalMs), counts.length - 1)]! += count;
  }
}

/** The timeline must have intervals of one second. */
function worstSecond({ allowedUnits: allowed, idealUnits: ideal }: Timeline): WorstSecond {
  const over = ideal.map((units, second) => (allowed[second]! - units) / Math.max(units, 1));
  const second = over.indexOf(Math.max(...over));
  return {
    second,
    allowedUnits: allowed[second]!,
    idealUnits: ideal[second]!,
    over: over[second]!,
  };
}
