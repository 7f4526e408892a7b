// Collects the metrics of all features for a scrape. Their names are public: they do not change.

import { createSlicer, PlainHistogram, type TickTimers } from "tidegate-control/base";
import { histogramSamples, type Metric, writeMetric } from "./exposition.ts";

/** Reads the metrics of a feature from its counters. */
export type MetricSource = () => Iterable<Metric> | AsyncIterable<Metric>;

/** Histogram bounds for the duration of a call, in seconds. */
const DURATION_BOUNDS: readonly number[] = [
  0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1,
];

export class MetricRegistry {
  readonly #sources: MetricSource[] = [() => this.#durations()];
  readonly #timers: { transport: string; method: string; seconds: PlainHistogram }[] = [];

  add(source: MetricSource): void {
    this.#sources.push(source);
  }

  /** Returns a function that records the duration of a call in milliseconds. Call `timer` once for each method. */
  timer(transport: string, method: string): (durationMs: number) => void {
    const seconds = new PlainHistogram(DURATION_BOUNDS);
    this.#timers.push({ transport, method, seconds });
    return (durationMs) => seconds.observe(durationMs / 1_000);
  }

  /** Writes all metrics, and `more`. Pauses now and then, so that a scrape does not delay checks. */
  async write(timers: TickTimers, more: Iterable<Metric> = []): Promise<string> {
    const pauseIfDue = createSlicer(timers);
    let text = "";
    for (const source of [...this.#sources, () => more]) {
      for await (const metric of source()) {
        text += writeMetric(metric);
        await pauseIfDue();
      }
    }
    return text;
  }

  *#durations(): Generator<Metric> {
    yield {
      name: "rate_limiter_request_duration_seconds",
      help: "Time from the parsed request to the answer, inside the service.",
      type: "histogram",
      samples: this.#timers.flatMap(({ seconds, ...labels }) => histogramSamples(labels, seconds)),
    };
  }
}
