// Counts the requests and decisions of a run for its report. Each request also goes to the ideal: a single limiter that
// sees all requests without delay. The report compares the configuration with it.

import type { Decision, Source } from "tidegate";
import { describeLimits } from "../reports/format-counts.ts";
import type { ConfigurationReport, WorstSecond } from "../reports/report.ts";
import { NO_MESSAGES } from "../world/simulated-network.ts";
import { addTo, sum } from "../world/sums.ts";
import type { SimulatedRequest } from "../world/traffic.ts";
import type { VirtualTime } from "../world/virtual-time.ts";
import { createIdeal } from "./ideal.ts";
import { LatencyHistogram } from "./latency-histogram.ts";
import { ProgressReporter } from "./progress-reporter.ts";
import type { RunSetup } from "./run-setup.ts";
import { TimelineRecorder } from "./timeline-recorder.ts";

const MAX_LISTED_KEYS = 100;

/** Units requested, allowed by the configuration, and allowed by the ideal. */
export interface Units {
  units: number;
  allowedUnits: number;
  idealUnits: number;
}

/** The totals of one key since the start. */
class KeyTotals {
  requests = 0;
  denials = 0;
  firstDenialMs = 0;
  lastDenialMs = 0;
  allowedUnits = 0;
  idealUnits = 0;
  /** Units of the requests without an answer yet. */
  pendingUnits = 0;
  /** The most units by which the key was behind the ideal at a denial. */
  maxDeficit = 0;
  /** Whether the ideal has allowed all its requests. */
  isWithinLimit = true;
}

export class Meter {
  readonly deniedKeys = new Set<string>();
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  readonly #sendToIdeal: (request: SimulatedRequest) => void;
  readonly #keys = new Map<string, KeyTotals>();
  readonly #streams: (Units & { readonly name: string })[];
  readonly #timeline: TimelineRecorder;
  readonly #latency = new LatencyHistogram();
  readonly #sources = new Map<Source, number>();
  readonly #seconds: UnitsBySecond;
  readonly #progress: ProgressReporter;
  #requests = 0;
  #lostRequests = 0;

  constructor(setup: RunSetup, time: VirtualTime) {
    this.#setup = setup;
    this.#time = time;
    this.#streams = setup.scenario.traffic.map(({ name }) => {
      return { name, units: 0, allowedUnits: 0, idealUnits: 0 };
    });
    this.#progress = new ProgressReporter(setup, time);
    // If the ideal is compared with itself, no second is worse than the first, and a long log has millions of them.
    this.#seconds = new UnitsBySecond(setup.isIdeal ? 1 : Number.POSITIVE_INFINITY);
    this.#timeline = new TimelineRecorder(setup.scenario);
    this.#sendToIdeal = createIdeal(setup, time, (request, decision) =>
      this.#answeredByIdeal(request, decision),
    );
    time.onEvent = () => this.#progress.countStep();
  }

  /** Counts a new request, and sends it to the ideal. */
  arrived(request: SimulatedRequest): void {
    const { key, units, stream } = request;
    this.#requests += 1;
    this.#progress.countStep();

    const totals = this.#getOrAddKey(key);
    totals.requests += 1;
    totals.pendingUnits += units;
    this.#streams[stream]!.units += units;
    this.#timeline.addRequested(request);
    this.#sendToIdeal(request);
  }

  answered(request: SimulatedRequest, decision: Pick<Decision, "allowed" | "source">): void {
    const { atUs, key, units, stream } = request;
    const answeredUs = this.#time.nowUs - this.#setup.startUs;
    const totals = this.#getOrAddKey(key);
    totals.pendingUnits -= units;
    this.#latency.add(answeredUs - atUs);
    addTo(this.#sources, decision.source, 1);

    if (decision.allowed) {
      totals.allowedUnits += units;
      this.#streams[stream]!.allowedUnits += units;
      this.#timeline.addAllowed(request, answeredUs);
      this.#seconds.addAllowed(request);
    } else {
      countDenial(totals, atUs / 1_000);
      this.deniedKeys.add(key);
      this.#timeline.addDenied(request);
    }
  }

  /** Counts a request that will never be answered. */
  lost({ key, units }: SimulatedRequest): void {
    this.#lostRequests += 1;
    this.#getOrAddKey(key).pendingUnits -= units;
  }

  /** Returns the totals of all streams so far. */
  units(): Units {
    return {
      units: sum(this.#streams.map(({ units }) => units)),
      allowedUnits: sum(this.#streams.map(({ allowedUnits }) => allowedUnits)),
      idealUnits: sum(this.#streams.map(({ idealUnits }) => idealUnits)),
    };
  }

  /** Whether the ideal has allowed all requests of a key so far. */
  isWithin(key: string): boolean {
    return this.#keys.get(key)?.isWithinLimit ?? true;
  }

  /** The meter counts no calls, messages or unanswered requests. A run that has some replaces those zeros. */
  measured(): Omit<ConfigurationReport, "verdicts"> {
    const { name, coordination, options } = this.#setup.configuration;
    const { units, allowedUnits, idealUnits } = this.units();
    const keys = [...this.#keys.values()];
    const keysWithinLimit = keys.filter(({ isWithinLimit }) => isWithinLimit);

    return {
      name,
      coordination,
      limits: describeLimits(options),
      requests: this.#requests,
      keys: keys.length,
      denied: this.#summarizeDenials(),
      units,
      allowedUnits,
      idealUnits,
      allowedOverIdeal: idealUnits === 0 ? null : allowedUnits / idealUnits,
      worstSecond: this.#seconds.findWorst(),
      worstKeyOver: keys.reduce((max, totals) => Math.max(max, overshootOf(totals)), 0),
      deniedEarlyUnits: sum(keys.map(({ maxDeficit }) => maxDeficit)),
      falseDenials: {
        requests: sum(keysWithinLimit.map(({ denials }) => denials)),
        keys: keysWithinLimit.filter(({ denials }) => denials > 0).length,
        keysWithinLimit: keysWithinLimit.length,
      },
      lostRequests: this.#lostRequests,
      latencyMs: this.#latency.report(),
      sources: Object.fromEntries([...this.#sources].sort(([a], [b]) => (a < b ? -1 : 1))),
      traffic: this.#streams,
      timeline: this.#timeline.report(),
      unansweredRequests: 0,
      storeCalls: 0,
      keyUpdates: 0,
      messages: { ...NO_MESSAGES },
    };
  }

  #answeredByIdeal(request: SimulatedRequest, decision: Decision): void {
    const { key, units, stream } = request;
    const totals = this.#getOrAddKey(key);
    if (decision.allowed) {
      totals.idealUnits += units;
      this.#streams[stream]!.idealUnits += units;
      this.#timeline.addAllowedByIdeal(request);
      this.#seconds.addAllowedByIdeal(request);
    } else {
      totals.isWithinLimit = false;
    }

    // In an exact replay there are no nodes, and the ideal answers the requests itself.
    if (this.#setup.isIdeal) this.answered(request, decision);
  }

  #summarizeDenials(): ConfigurationReport["denied"] {
    const denied = [...this.#keys]
      .filter(([, { denials }]) => denials > 0)
      .sort(([, a], [, b]) => b.denials - a.denials);
    const mostDenied = denied.slice(0, MAX_LISTED_KEYS).map(([key, totals]) => {
      const { denials, requests, firstDenialMs, lastDenialMs } = totals;
      return { key, denials, requests, firstMs: firstDenialMs, lastMs: lastDenialMs };
    });
    return {
      requests: sum(denied.map(([, { denials }]) => denials)),
      keys: denied.length,
      mostDenied,
    };
  }

  #getOrAddKey(key: string): KeyTotals {
    let totals = this.#keys.get(key);
    if (totals === undefined) {
      totals = new KeyTotals();
      this.#keys.set(key, totals);
    }
    return totals;
  }
}

/** The allowed units by the second in which their request arrived. */
class UnitsBySecond {
  readonly #recordedSeconds: number;
  readonly #allowed = new Map<number, number>();
  readonly #ideal = new Map<number, number>();

  /** @param recordedSeconds later requests are ignored. */
  constructor(recordedSeconds: number) {
    this.#recordedSeconds = recordedSeconds;
  }

  addAllowed(request: SimulatedRequest): void {
    this.#add(this.#allowed, request);
  }

  addAllowedByIdeal(request: SimulatedRequest): void {
    this.#add(this.#ideal, request);
  }

  findWorst(): WorstSecond {
    const seconds = [0, ...this.#allowed.keys()].map((second) => {
      const allowedUnits = this.#allowed.get(second) ?? 0;
      const idealUnits = this.#ideal.get(second) ?? 0;
      return { second, allowedUnits, idealUnits, over: overshootOf({ allowedUnits, idealUnits }) };
    });
    return seconds.reduce((worst, next) => (next.over > worst.over ? next : worst));
  }

  #add(sums: Map<number, number>, { atUs, units }: SimulatedRequest): void {
    const second = Math.floor(atUs / 1e6);
    if (second < this.#recordedSeconds) addTo(sums, second, units);
  }
}

function countDenial(totals: KeyTotals, atMs: number): void {
  if (totals.denials === 0) totals.firstDenialMs = atMs;
  totals.lastDenialMs = atMs;
  totals.denials += 1;

  // Requests without an answer may still be allowed, so they do not add to the deficit.
  const deficit = totals.idealUnits - totals.allowedUnits - totals.pendingUnits;
  totals.maxDeficit = Math.max(totals.maxDeficit, deficit);
}

/** Returns 0.5 if the configuration has allowed 50 % more than the ideal. */
function overshootOf({ allowedUnits, idealUnits }: Omit<Units, "units">): number {
  return (allowedUnits - idealUnits) / Math.max(idealUnits, 1);
}
