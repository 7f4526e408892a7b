// Counts the answers of a load test and their latencies, in memory that does not grow.

import { PlainHistogram } from "../../telemetry/plain-histogram.ts";

/** How a request ended. */
export type CheckOutcome = "allowed" | "denied" | "errors";

/** Latencies in milliseconds. All are NaN if there was no answer. */
export interface Latency {
  readonly average: number;
  readonly p50: number;
  readonly p95: number;
  readonly p99: number;
  readonly max: number;
}

/** From 10 µs to 100 s, each 1 % above the one before: no percentile is further off. */
const BOUNDS_MS = Array.from({ length: 1_621 }, (_, index) => 0.01 * 1.01 ** index);

/** Answers of a period. */
export class Tally {
  allowed = 0;
  denied = 0;
  errors = 0;
  readonly #latencies = new PlainHistogram(BOUNDS_MS);
  #maxMs = Number.NaN;

  /** Counts a request. The latency of an error does not count: it may have failed at once. */
  add(outcome: CheckOutcome, latencyMs: number): void {
    this[outcome] += 1;
    if (outcome === "errors") return;
    this.#latencies.observe(latencyMs);
    this.#maxMs = latencyMs <= this.#maxMs ? this.#maxMs : latencyMs;
  }

  get requests(): number {
    return this.allowed + this.denied + this.errors;
  }

  get latency(): Latency {
    const answers = this.allowed + this.denied;
    const cumulative = this.#latencies.cumulative();
    const percentile = (share: number) => {
      const index = cumulative.findIndex((count) => count >= share * answers);
      return Math.min(BOUNDS_MS[index] ?? Number.POSITIVE_INFINITY, this.#maxMs);
    };
    return {
      average: this.#latencies.sum / answers,
      p50: percentile(0.5),
      p95: percentile(0.95),
      p99: percentile(0.99),
      max: this.#maxMs,
    };
  }
}
