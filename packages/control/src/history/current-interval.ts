// The interval that a node is recording now: its traffic and events since the telemetry last rotated, which happens
// every ten seconds. The telemetry counts the traffic, as one tally for each policy. Events are spans of time.

import { toMs } from "../base/dates.ts";
import { inSlices } from "../base/slices.ts";
import type { Timers } from "../base/timers.ts";
import type { ServiceTelemetry } from "../traffic/service-telemetry.ts";
import type { PolicyTally } from "../traffic/tally.ts";
import type { RecorderSettings } from "./interval.ts";
import { type Interval, toStoredTraffic } from "./interval.ts";
import { SpanTracker } from "./span-tracker.ts";
import { minuteOf, type UnwrittenIntervals } from "./unwritten-intervals.ts";

interface CurrentIntervalOptions {
  readonly node: string;
  readonly settings: RecorderSettings;
  readonly telemetry: Pick<ServiceTelemetry, "tallies">;
  readonly timers: Timers;
}

export class CurrentInterval {
  readonly spans: SpanTracker;
  readonly #options: CurrentIntervalOptions;
  readonly #unwritten: UnwrittenIntervals;
  #sinceMs: number;
  #lastRecorded = { sequence: 0, minuteMs: 0 };

  /** @param unwritten receives the intervals that have ended. */
  constructor(unwritten: UnwrittenIntervals, options: CurrentIntervalOptions) {
    this.#options = options;
    this.#unwritten = unwritten;
    this.#sinceMs = this.#now();
    this.spans = new SpanTracker(options.node, () => this.#now());
  }

  get sinceMs(): number {
    return this.#sinceMs;
  }

  /**
   * Collects the traffic so far, which takes several turns of the event loop. Returns undefined if the interval has
   * ended meanwhile, because that traffic is then among the unwritten intervals.
   */
  async collectTallies(): Promise<PolicyTally[] | undefined> {
    const { telemetry, timers } = this.#options;
    const sinceMs = this.#sinceMs;
    const tallies = await inSlices(telemetry.tallies(), timers);
    return sinceMs === this.#sinceMs ? tallies : undefined;
  }

  /** Returns the interval as it would be recorded if it ended now, with this traffic. */
  snapshot(tallies: readonly PolicyTally[]): Interval {
    return {
      sequence: this.#lastRecorded.sequence + 1,
      sinceMs: this.#sinceMs,
      spans: this.spans.extendToNow(),
      traffic: toStoredTraffic(tallies, this.#sinceMs, this.#options),
    };
  }

  /** Adds the interval to the unwritten ones, and starts the next one. */
  end(tallies: readonly PolicyTally[]): void {
    const interval = this.snapshot(tallies);
    this.spans.dropEnded();
    this.#sinceMs = this.#now();

    // An idle node writes only once a minute, which shows that it is alive.
    const isIdle = tallies.length === 0 && !interval.spans.some(({ isOver }) => isOver);
    const minuteMs = minuteOf(interval);
    if (isIdle && minuteMs === this.#lastRecorded.minuteMs) return;

    this.#lastRecorded = { sequence: interval.sequence, minuteMs };
    this.#unwritten.add(interval, this.#now());
  }

  #now(): number {
    return toMs(this.#options.timers.timestamp());
  }
}
