// A histogram of latencies with logarithmic buckets: percentiles within 1 %, in little memory for any number of values.

import type { LatencyReport } from "../report.ts";

const STEP = Math.log(1.01);

export class LatencyHistogram {
  readonly #counts: number[] = [];
  #total = 0;
  #maxUs = 0;

  add(latencyUs: number): void {
    const index = Math.round(Math.log1p(latencyUs) / STEP);
    while (this.#counts.length <= index) this.#counts.push(0);
    this.#counts[index]! += 1;
    this.#total += 1;
    if (latencyUs > this.#maxUs) this.#maxUs = latencyUs;
  }

  /** Returns a percentile in milliseconds, such as the p99 for 0.99; 0 if the histogram is empty. */
  #quantileMs(share: number): number {
    const rank = Math.ceil(share * this.#total);
    let seen = 0;
    for (const [index, count] of this.#counts.entries()) {
      seen += count;
      // Round, because latencies are whole microseconds and bucket values are not.
      if (seen >= rank && seen > 0) {
        return Math.min(Math.round(Math.expm1(index * STEP)), this.#maxUs) / 1_000;
      }
    }
    return 0;
  }

  report(): LatencyReport {
    return {
      p50: this.#quantileMs(0.5),
      p99: this.#quantileMs(0.99),
      p999: this.#quantileMs(0.999),
      max: this.#maxUs / 1_000,
    };
  }
}
