// The series under one value of the label `policy`.

import type { Decision, Source } from "../decisions/decision.ts";
import { SOURCES } from "../decisions/sources.ts";
import { listCounters } from "../ports/counters.ts";
import { DEGRADED_MODES, REMAINING_BOUNDS } from "../ports/telemetry.ts";
import type { SeriesOf } from "./instruments.ts";

/** All series start at 0 with the policy, because a rate in Prometheus misses the event that creates its counter. */
export function createPolicySeries(seriesOf: SeriesOf, policy: string) {
  const of = (name: string, labels = {}) => seriesOf(name, { policy, ...labels });
  const hits = of("hits_total");
  const soft = of("soft_limited_total");
  const near = of("near_limit_total");
  for (const [name] of listCounters()) of(`${name}_total`);
  // OpenTelemetry has no observable histogram. These gauges are the series that Prometheus stores for one.
  const buckets = REMAINING_BOUNDS.map((le) => of("token_bucket_size_bucket", { le: `${le}` }));
  const lastBucket = of("token_bucket_size_bucket", { le: "+Inf" });
  const count = of("token_bucket_size_count");
  const sum = of("token_bucket_size_sum");
  const sources = new Map(SOURCES.map((source) => [source, addSource(source)]));

  function addSource(source: Source) {
    return {
      allowed: of("request_total", { allowed: "true", source }),
      denied: of("request_total", { allowed: "false", source }),
      degraded: DEGRADED_MODES[source] && of("degraded_total", { mode: DEGRADED_MODES[source] }),
    };
  }

  function decided(decision: Decision): void {
    const { source, remaining } = decision;
    // A newer service may send a source that its client does not have.
    const requests = sources.get(source) ?? addSource(source);
    (decision.allowed ? requests.allowed : requests.denied).value += 1;
    if (requests.degraded) requests.degraded.value += 1;
    if (!decision.allowed) hits.value += 1;
    if (decision.soft) soft.value += 1;
    if (decision.nearLimit) near.value += 1;
    for (let at = buckets.length - 1; at >= 0 && remaining <= REMAINING_BOUNDS[at]!; at -= 1)
      buckets[at]!.value += 1;
    count.value += 1;
    lastBucket.value += 1;
    sum.value += remaining;
  }

  return { of, decided };
}
