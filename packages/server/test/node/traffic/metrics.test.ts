// The metrics of a service's traffic, in the text format of Prometheus. Each series that a policy can produce must
// exist at 0 from the start, or Prometheus would miss its first increase. No other series may appear. The tests
// describe policies by their `PolicyFacts`, and send events straight to the telemetry. `decisionWith()` defaults to an
// allowed, local decision of the policy "api".

import assert from "node:assert/strict";
import { SOURCES } from "tidegate/internal/options";
import { test } from "vitest";
import { systemTimers } from "../../../../control/src/base/timers.ts";
import type { PolicyFacts } from "../../../../control/src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../../../control/src/traffic/service-telemetry.ts";
import { StoreCircuits } from "../../../../control/src/traffic/store-circuits.ts";
import { trafficMetrics } from "../../../src/node/traffic/metrics.ts";
import { MetricRegistry } from "../../../src/telemetry/metric-registry.ts";
import { decisionWith } from "../../service-support.ts";
import { readSeries } from "../../telemetry/read-series.ts";

/** A policy that counts in memory, and has neither soft limits nor shadow mode. */
const LOCAL: PolicyFacts = {
  source: "local",
  soft: false,
  shadow: false,
  onStoreFailure: "allow",
};

/** Only the nodes of a Redis Cluster have names. */
const SINGLE_REDIS = "";

/** The values of the gauge rate_limiter_store_circuit_state. */
const CIRCUIT = { closed: 0, halfOpen: 1, open: 2 };

/** Returns the metrics of the service as text, without those of the process. */
function metricsOf(telemetry: ServiceTelemetry): Promise<string> {
  const metrics = new MetricRegistry();
  metrics.add(() => trafficMetrics(telemetry));
  return metrics.write(systemTimers);
}

async function seriesMatching(
  telemetry: ServiceTelemetry,
  names: RegExp,
): Promise<Record<string, number>> {
  const series = readSeries(await metricsOf(telemetry));
  return Object.fromEntries([...series].filter(([name]) => names.test(name)));
}

/** Returns the counters of denials ("hits"), and of the flags `soft`, `nearLimit` and `shadow`. */
function flagSeries(telemetry: ServiceTelemetry) {
  return seriesMatching(
    telemetry,
    /^rate_limiter_(hits|soft_limited|near_limit|shadow_denied)_total/,
  );
}

/** Returns the series about an unavailable store. */
function failureSeries(telemetry: ServiceTelemetry) {
  return seriesMatching(
    telemetry,
    /^rate_limiter_(degraded|late_answers)_total|^rate_limiter_store_circuit_state/,
  );
}

test("a name with quotes, backslashes and line breaks stays one label", async () => {
  const telemetry = new ServiceTelemetry({ 'a"b\\c\nd': LOCAL });
  assert.match(
    await metricsOf(telemetry),
    /^rate_limiter_hits_total\{policy="a\\"b\\\\c\\nd"\} 0$/m,
  );
});

test("calls to Redis are counted by operation and status", async () => {
  const telemetry = new ServiceTelemetry({ api: LOCAL });

  telemetry.storeCalled("evalsha", "ok");
  telemetry.storeCalled("evalsha", "ok");
  telemetry.storeCalled("evalsha", "error");
  telemetry.storeCalled("ping", "ok");

  const series = readSeries(await metricsOf(telemetry));
  assert.deepEqual(
    [...series].filter(([name]) => name.startsWith("rate_limiter_redis")),
    [
      ['rate_limiter_redis_operations_total{operation="evalsha",status="ok"}', 2],
      ['rate_limiter_redis_operations_total{operation="evalsha",status="error"}', 1],
      ['rate_limiter_redis_operations_total{operation="ping",status="ok"}', 1],
      ['rate_limiter_redis_operations_total{operation="ping",status="error"}', 0],
    ],
  );
});

test("flags that a policy can set have a series from the start", async () => {
  const telemetry = new ServiceTelemetry({
    api: LOCAL,
    softly: { ...LOCAL, soft: true },
    trial: { ...LOCAL, shadow: true },
  });
  const atStart = {
    'rate_limiter_hits_total{policy="api"}': 0,
    'rate_limiter_hits_total{policy="softly"}': 0,
    'rate_limiter_hits_total{policy="trial"}': 0,
    'rate_limiter_soft_limited_total{policy="softly"}': 0,
    'rate_limiter_near_limit_total{policy="api"}': 0,
    'rate_limiter_near_limit_total{policy="softly"}': 0,
    'rate_limiter_near_limit_total{policy="trial"}': 0,
    'rate_limiter_shadow_denied_total{policy="trial"}': 0,
  };
  assert.deepEqual(await flagSeries(telemetry), atStart);

  telemetry.onDecision(decisionWith({ soft: true, nearLimit: true }));
  telemetry.onDecision(decisionWith({ allowed: false, nearLimit: true }));
  telemetry.onDecision(decisionWith({ shadow: true, nearLimit: true, policy: "trial" }));
  telemetry.onDecision(decisionWith({ policy: "trial" }));
  assert.deepEqual(await flagSeries(telemetry), {
    ...atStart,
    'rate_limiter_hits_total{policy="api"}': 1,
    'rate_limiter_soft_limited_total{policy="api"}': 1,
    'rate_limiter_near_limit_total{policy="api"}': 2,
    'rate_limiter_near_limit_total{policy="trial"}': 1,
    'rate_limiter_shadow_denied_total{policy="trial"}': 1,
  });
});

test("a request that only shadow mode lets pass is counted as allowed", async () => {
  const telemetry = new ServiceTelemetry({ trial: { ...LOCAL, shadow: true } });

  telemetry.onDecision(decisionWith({ shadow: true, nearLimit: true, policy: "trial" }));
  telemetry.onDecision(decisionWith({ policy: "trial" }));

  const series = readSeries(await metricsOf(telemetry));
  assert.equal(
    series.get('rate_limiter_request_total{policy="trial",allowed="true",source="local"}'),
    2,
  );
  assert.equal(
    series.get('rate_limiter_request_total{policy="trial",allowed="false",source="local"}'),
    0,
  );
});

test("a hybrid policy has the series of all sources from the start", async () => {
  const telemetry = new ServiceTelemetry({ hot: { ...LOCAL, source: "credit" } });

  const series = readSeries(await metricsOf(telemetry));
  for (const source of ["credit", "store", "cache", "fail-open", "overload", "local"]) {
    const name = `rate_limiter_request_total{policy="hot",allowed="true",source="${source}"}`;
    assert.equal(series.get(name), 0);
  }
});

test('the store call "announce" is expected with hybrid, and if nodes share a limit in an outage', () => {
  const hybrid = new ServiceTelemetry({ api: { ...LOCAL, source: "credit" } });
  const sharing = new ServiceTelemetry({
    api: { ...LOCAL, source: "store", onStoreFailure: "share" },
  });

  assert.ok(hybrid.storeCalls.has("announce"));
  assert.ok(sharing.storeCalls.has("announce"));
});

test("a policy that is added later has its series at once, also under the label of all others", async () => {
  const telemetry = new ServiceTelemetry({});

  // Only the first and the last policy use the store. The last one is beyond those that get a label.
  for (let index = 0; index <= 150; index += 1) {
    telemetry.setPolicy(`p${index}`, { ...LOCAL, source: index % 150 === 0 ? "store" : "local" });
  }

  // Only a policy that uses the store has the source "cache".
  assert.deepEqual(
    Object.entries(await seriesMatching(telemetry, /allowed="false",source="cache"/)),
    [
      ['rate_limiter_request_total{policy="p0",allowed="false",source="cache"}', 0],
      ['rate_limiter_request_total{policy="(other)",allowed="false",source="cache"}', 0],
    ],
  );
});

test("an unknown policy creates no series", async () => {
  const telemetry = new ServiceTelemetry({ api: LOCAL });
  const before = Object.keys(await flagSeries(telemetry));

  for (let index = 0; index < 100; index += 1) {
    telemetry.onDecision(decisionWith({ policy: `unknown-${index}`, allowed: false, soft: true }));
    telemetry.count("memory_evictions", `unknown-${index}`);
    telemetry.count("memory_overflow", "__proto__");
  }
  telemetry.onDecision(decisionWith({ allowed: false }));

  assert.deepEqual(Object.keys(await flagSeries(telemetry)), before);
  assert.equal((await flagSeries(telemetry))['rate_limiter_hits_total{policy="api"}'], 1);
});

test("the possible sources have a series before the first request", async () => {
  const telemetry = new ServiceTelemetry({ api: { ...LOCAL, source: "store" }, login: LOCAL });

  const series = readSeries(await metricsOf(telemetry));
  const names = /^rate_limiter_(request|redis_operations)_total/;
  const zeros = [...series].filter(([name]) => names.test(name));
  assert.deepEqual(
    zeros.map(([name]) => name.replace(names, "")),
    [
      ...SOURCES.flatMap((source) => [
        `{policy="api",allowed="true",source="${source}"}`,
        `{policy="api",allowed="false",source="${source}"}`,
      ]),
      '{policy="login",allowed="true",source="local"}',
      '{policy="login",allowed="false",source="local"}',
      '{operation="evalsha",status="ok"}',
      '{operation="evalsha",status="error"}',
      '{operation="eval",status="ok"}',
      '{operation="eval",status="error"}',
      '{operation="ping",status="ok"}',
      '{operation="ping",status="error"}',
    ],
  );
  assert.ok(zeros.every(([, value]) => value === 0));
});

test("store failures have a series from the start, only for possible modes", async () => {
  const stored: PolicyFacts = { ...LOCAL, source: "store" };
  const circuits = new StoreCircuits();
  circuits.expect(SINGLE_REDIS);
  const telemetry = new ServiceTelemetry(
    {
      api: { ...stored, onStoreFailure: "allow" },
      login: { ...stored, onStoreFailure: "deny" },
      search: { ...stored, onStoreFailure: "share" },
      node: LOCAL,
    },
    { circuits },
  );
  const atStart = {
    'rate_limiter_store_circuit_state{node=""}': CIRCUIT.closed,
    'rate_limiter_degraded_total{policy="api",mode="allow"}': 0,
    'rate_limiter_degraded_total{policy="login",mode="deny"}': 0,
    'rate_limiter_degraded_total{policy="search",mode="local"}': 0,
    'rate_limiter_late_answers_total{policy="api"}': 0,
    'rate_limiter_late_answers_total{policy="login"}': 0,
    'rate_limiter_late_answers_total{policy="search"}': 0,
  };
  assert.deepEqual(await failureSeries(telemetry), atStart);

  telemetry.onDecision(decisionWith({ source: "fail-open" }));
  telemetry.onDecision(decisionWith({ source: "fail-open", allowed: false }));
  telemetry.onDecision(decisionWith({ source: "fail-closed", allowed: false, policy: "login" }));
  telemetry.onDecision(decisionWith({ source: "fallback", policy: "search" }));

  // These three are not counted: the first two are no failures, and the policy "nope" is unknown.
  telemetry.onDecision(decisionWith({ source: "cache", allowed: false }));
  telemetry.onDecision(decisionWith({ source: "store" }));
  telemetry.onDecision(decisionWith({ source: "fail-open", policy: "nope" }));
  telemetry.answeredLate(decisionWith({ policy: "login" }));
  telemetry.answeredLate(decisionWith({ policy: "nope" }));
  telemetry.onCircuitChange({
    node: SINGLE_REDIS,
    timeoutMs: 50,
    state: "open",
    reason: "refused",
  });
  assert.deepEqual(await failureSeries(telemetry), {
    ...atStart,
    'rate_limiter_store_circuit_state{node=""}': CIRCUIT.open,
    'rate_limiter_degraded_total{policy="api",mode="allow"}': 2,
    'rate_limiter_degraded_total{policy="login",mode="deny"}': 1,
    'rate_limiter_degraded_total{policy="search",mode="local"}': 1,
    'rate_limiter_late_answers_total{policy="login"}': 1,
  });

  telemetry.onCircuitChange({
    node: SINGLE_REDIS,
    timeoutMs: 50,
    state: "half-open",
    reason: undefined,
  });
  const state = 'rate_limiter_store_circuit_state{node=""}';
  assert.equal((await failureSeries(telemetry))[state], CIRCUIT.halfOpen);
});
