// The metrics of one policy: all series that have its name as their label `policy`. A series is one metric with one
// set of labels. The names are those of the Tidegate service: `hits_total` counts the denials, and `token_bucket_size`
// is a histogram of the remaining units, for any algorithm.

import type { Decision, Source } from "../decisions/decision.ts";
import { SOURCES } from "../decisions/sources.ts";
import { listCounters } from "../ports/counters.ts";
import { DEGRADED_MODES, REMAINING_BOUNDS } from "../ports/telemetry.ts";
import type { Series, SeriesOf } from "./instruments.ts";

export interface PolicySeries {
  /** Counts a decision. Each check passes here, so its series were looked up in advance. */
  countDecision(decision: Decision): void;
  /** Adds 1 to the counter with this name. */
  increment(name: string): void;
}

/** Creates all series at once, with 0, because a rate in Prometheus misses the event that creates its counter. */
export function createPolicySeries(seriesOf: SeriesOf, policy: string): PolicySeries {
  const series = (name: string, labels = {}) => seriesOf(name, { policy, ...labels });

  const denials = series("hits_total");
  const soft = series("soft_limited_total");
  const nearLimit = series("near_limit_total");
  // These are only created here. increment() finds them again by their names.
  for (const [name] of listCounters()) series(`${name}_total`);
  const observeRemaining = createRemainingHistogram(series);

  const createSourceCounters = (source: Source) => {
    const mode = DEGRADED_MODES[source];
    return {
      allowed: series("request_total", { allowed: "true", source }),
      denied: series("request_total", { allowed: "false", source }),
      degraded: mode === undefined ? undefined : series("degraded_total", { mode }),
    };
  };
  const bySource = new Map(SOURCES.map((source) => [source, createSourceCounters(source)]));

  return {
    countDecision(decision) {
      // A newer service may send a source that its client does not have.
      const requests = bySource.get(decision.source) ?? createSourceCounters(decision.source);
      if (decision.allowed) {
        requests.allowed.value += 1;
      } else {
        requests.denied.value += 1;
        denials.value += 1;
      }

      if (requests.degraded) requests.degraded.value += 1;
      if (decision.soft) soft.value += 1;
      if (decision.nearLimit) nearLimit.value += 1;
      observeRemaining(decision.remaining);
    },
    increment(name) {
      series(name).value += 1;
    },
  };
}

/**
 * Creates the histogram of the units that remain after a check. OpenTelemetry has no observable histogram, so it is
 * made of the series that Prometheus stores for one.
 */
function createRemainingHistogram(
  series: (name: string, labels?: Record<string, string>) => Series,
): (remaining: number) => void {
  const bucket = (le: string) => series("token_bucket_size_bucket", { le });
  const buckets = REMAINING_BOUNDS.map((bound) => ({ bound, total: bucket(`${bound}`) }));
  const unbounded = bucket("+Inf");
  const count = series("token_bucket_size_count");
  const sum = series("token_bucket_size_sum");
  const largestFirst = buckets.toReversed();

  return (remaining) => {
    // The buckets are cumulative: each counts all values up to its bound.
    for (const { bound, total } of largestFirst) {
      const isInBucket = remaining <= bound;
      if (!isInBucket) break;
      total.value += 1;
    }
    unbounded.value += 1;
    count.value += 1;
    sum.value += remaining;
  };
}
