// The metrics of the limiter, read from its counters when they are scraped.
//
// If a counter appears only with its first event, Prometheus misses that event in rates. So a series is shown with 0 if
// its policy can have such events, and otherwise only once one was counted. The `facts` of a policy say what it can
// have: its usual source of decisions, its features, and its fallback for an outage.

import {
  type CountedFeature,
  DEGRADED_MODES,
  listCounters,
  SOURCES,
} from "tidegate/internal/options";
import {
  CIRCUIT_LEVELS,
  isStored,
  type PolicyCounts,
  type PolicyFacts,
  type ServiceTelemetry,
} from "tidegate-control";
import { by, histogramSamples, type Metric, type Sample } from "../../telemetry/exposition.ts";

/** @param options.onlyWatches true for `tidegate dashboard`, which decides no requests. */
export function* trafficMetrics(
  telemetry: ServiceTelemetry,
  { onlyWatches }: { onlyWatches?: boolean } = {},
): Generator<Metric> {
  const policies = new Map(onlyWatches ? [] : [...telemetry.series()].filter(isCountedHere));

  if (!onlyWatches) yield* requestMetrics(telemetry, policies);
  yield* counterMetrics(policies);
  yield* failureMetrics(telemetry, policies);
  yield {
    name: "rate_limiter_data_loss_timestamp_seconds",
    help: "When this node last noticed that Redis or its database had lost counts; 0 if it never did.",
    samples: Math.floor((telemetry.loss?.atMs ?? 0) / 1_000),
  };
}

/** By the value of the label `policy`. */
type CountsByLabel = ReadonlyMap<string, PolicyCounts>;

/** Applications count the requests of their policies themselves, so a 0 here would be wrong. */
function isCountedHere([, { facts, allowed, denied }]: [string, PolicyCounts]): boolean {
  return !facts.isPublished || [...allowed, ...denied].some((count) => count > 0);
}

function* requestMetrics(telemetry: ServiceTelemetry, policies: CountsByLabel): Generator<Metric> {
  yield {
    name: "rate_limiter_request_total",
    help: "Requests decided. Calls of GetStatus are not counted.",
    samples: Array.from(policies).flatMap(requestSamples),
  };
  yield {
    name: "rate_limiter_active_clients",
    help: "Different keys checked on this node in the last 60 to 70 seconds, estimated (standard error 1.6 %).",
    samples: telemetry.keys.estimate(),
  };
  yield {
    name: "rate_limiter_token_bucket_size",
    help: "Units remaining after a check, for the limit that decided.",
    type: "histogram",
    samples: Array.from(policies).flatMap(([policy, { remaining }]) => {
      return histogramSamples({ policy }, remaining);
    }),
  };
}

/** A policy that uses the store can have decisions from every source. */
function requestSamples([policy, counts]: [string, PolicyCounts]): Sample[] {
  const { facts } = counts;
  return listBySource(counts).flatMap(({ source, allowed, denied }) => {
    const isPossible = source === facts.source || isStored(facts);
    if (!isPossible && allowed + denied === 0) return [];

    return [
      { labels: { policy, allowed: "true", source }, value: allowed },
      { labels: { policy, allowed: "false", source }, value: denied },
    ];
  });
}

/** A source is the part that has decided a request, such as the store or a fallback. */
function listBySource({ allowed, denied }: PolicyCounts) {
  return SOURCES.map((source, index) => ({
    source,
    allowed: allowed[index]!,
    denied: denied[index]!,
  }));
}

const HAS_FEATURE: Readonly<Record<CountedFeature, (facts: PolicyFacts) => boolean>> = {
  soft: (facts) => facts.soft,
  shadow: (facts) => facts.shadow,
  store: isStored,
};

/** Omits the series of a policy that cannot have such events, unless one was counted. */
function* counterMetrics(policies: CountsByLabel): Generator<Metric> {
  for (const [name, { help, needs }] of listCounters()) {
    const samples = Array.from(policies)
      .filter(([, { totals, facts }]) => totals[name] > 0 || !needs || HAS_FEATURE[needs](facts))
      .map(([policy, { totals }]) => ({ labels: { policy }, value: totals[name] }));
    yield { name: `rate_limiter_${name}_total`, help, samples };
  }
}

function* failureMetrics(telemetry: ServiceTelemetry, policies: CountsByLabel): Generator<Metric> {
  const { storeCalls, circuits } = telemetry;
  yield {
    name: "rate_limiter_redis_operations_total",
    help: "Calls to Redis. One script call can decide many requests.",
    samples: Array.from(storeCalls).flatMap(([operation, calls]) =>
      by("status", calls, { operation }),
    ),
  };
  yield {
    name: "rate_limiter_store_circuit_state",
    help: "Circuit of each store node: 0 closed (in use), 1 half-open (probing), 2 open (not in use).",
    samples: circuits.list().map(({ node, state }) => {
      return { labels: { node }, value: CIRCUIT_LEVELS[state] };
    }),
  };
  yield {
    name: "rate_limiter_degraded_total",
    help: "Requests answered by the policy's onStoreFailure, because the store did not answer.",
    samples: Array.from(policies).flatMap(degradedSamples),
  };
}

/** The mode that the policy is configured with has its series from the start. */
function degradedSamples([policy, counts]: [string, PolicyCounts]): Sample[] {
  const { facts } = counts;
  // The fallbacks "share" and "local" have the same source, and so the same mode.
  const configuredMode = facts.onStoreFailure === "share" ? "local" : facts.onStoreFailure;

  return listBySource(counts).flatMap(({ source, allowed, denied }) => {
    const mode = DEGRADED_MODES[source];
    if (!mode) return [];

    const value = allowed + denied;
    const isConfigured = isStored(facts) && mode === configuredMode;
    return isConfigured || value > 0 ? [{ labels: { policy, mode }, value }] : [];
  });
}
