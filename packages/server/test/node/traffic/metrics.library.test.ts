// The library has metrics of its own, in "tidegate/opentelemetry". They must equal those of the service, so that one
// dashboard fits both. The tests send events straight to the telemetry, and read its instruments through a fake meter.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import type { GossipStatus, InternalTelemetry } from "tidegate/internal";
import { REMAINING_BOUNDS, SOURCES } from "tidegate/internal/options";
import { test } from "vitest";
import { systemTimers } from "../../../../control/src/base/timers.ts";
import { GossipCounts } from "../../../../control/src/traffic/gossip-counts.ts";
import { collectPolicyFacts } from "../../../../control/src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../../../control/src/traffic/service-telemetry.ts";
import { Overload } from "../../../src/calls/overload.ts";
import { gossipMetrics } from "../../../src/node/peers/gossip-metrics.ts";
import { trafficMetrics } from "../../../src/node/traffic/metrics.ts";
import { MetricRegistry } from "../../../src/telemetry/metric-registry.ts";
import { createLogLines, decisionWith } from "../../service-support.ts";
import { readSeries } from "../../telemetry/read-series.ts";
import { circuitChange, createTelemetry } from "./library-telemetry.ts";

/** Sends events of every kind, so that each metric has values. */
function sendEvents(telemetry: InternalTelemetry): void {
  sendDecisions(telemetry);
  sendStoreEvents(telemetry);
  sendGossipStatus(telemetry);
}

function sendDecisions(telemetry: InternalTelemetry): void {
  const aroundHistogramBounds = REMAINING_BOUNDS.flatMap((bound) => [bound, bound + 1]);

  // Each source gets one decision fewer than the last, and the flags vary, so that no two series can be mixed up.
  for (const [skipped, source] of SOURCES.entries()) {
    for (const remaining of aroundHistogramBounds.slice(skipped)) {
      const flags = { allowed: remaining % 3 > 0, soft: remaining === 5, nearLimit: remaining < 3 };
      telemetry.onDecision!(decisionWith({ source, remaining, ...flags }), 1);
    }
  }

  const trial = decisionWith({ policy: "trial", shadow: true });
  telemetry.onDecision!(trial, 1);
  telemetry.onDecision!(decisionWith({ shadow: true, parts: [decisionWith(), trial] }), 1);
}

function sendStoreEvents(telemetry: InternalTelemetry): void {
  for (const status of ["ok", "ok", "error"] as const) telemetry.storeCalled!("evalsha", status);
  telemetry.count!("memory_evictions", "api");
  telemetry.count!("memory_overflow", "trial");
  telemetry.answeredLate!(decisionWith());

  telemetry.onCircuitChange!(circuitChange("a:1", "open"));
  telemetry.onCircuitChange!(circuitChange("a:1", "closed", { timeoutMs: 100 }));
  telemetry.onCircuitChange!(circuitChange("b:1", "half-open"));
  telemetry.onCircuitChange!(circuitChange("c:1", "open"));
  telemetry.onCircuitChange!(circuitChange("c:1", "closed"));
  telemetry.shed!();
}

/** Sends a status with only the fields that metrics are made of. */
function sendGossipStatus(telemetry: InternalTelemetry): void {
  const status = {
    joined: true,
    rounds: 0,
    keys: 0,
    keysWaiting: 0,
    recentKeys: 0,
    lacksCounts: false,
    forgivenUnits: 0,
    lagMs: 250,
    peers: ["reachable", "reachable", "unreachable", "left"].map((state) => ({ state })),
    debts: () => [1, 6].map((units) => ({ keys: 1, units })),
  };
  telemetry.gossipWatched!(() => status as unknown as GossipStatus);
}

/** Sends the events to the telemetry of the service, and returns its metrics as text. */
async function scrapeService(): Promise<string> {
  const metrics = new MetricRegistry();
  const facts = collectPolicyFacts({ limits: [] }, "local");
  const gossip = { statistics: new GossipCounts(), changed() {} };
  const overload = new Overload(createLogLines(), metrics);
  const service = new ServiceTelemetry({ api: facts, trial: facts }, { gossip, overload });

  metrics.add(() => trafficMetrics(service));
  metrics.add(() => gossipMetrics(gossip.statistics, systemTimers));

  sendEvents(service);
  return await metrics.write(systemTimers);
}

async function scrapeLibrary(): Promise<string> {
  const { telemetry, scrape } = createTelemetry();
  sendEvents(telemetry);
  return await scrape();
}

const LIBRARY_METRICS = 19;

function readTypes(text: string) {
  const lines = text.matchAll(/^# TYPE (\w+) (\w+)$/gm);
  return Array.from(lines, ([, name, type]) => ({ name: name!, type }));
}

test("each metric of the library has the name and type of one in the service", async () => {
  const libraryTypes = readTypes(await scrapeLibrary());
  const serviceText = await scrapeService();

  assert.equal(libraryTypes.length, LIBRARY_METRICS);
  for (const { name, type } of libraryTypes) {
    // The library reports a histogram as three gauges.
    const expected = `# TYPE ${name} ${type}`.replace(/_(bucket|sum|count) gauge/, " histogram");
    assert.ok(serviceText.includes(expected), expected);
  }
});

test("each series of the library has its value in the service, or is 0 if the service lacks it", async () => {
  const librarySeries = readSeries(await scrapeLibrary());
  const serviceSeries = readSeries(await scrapeService());

  for (const [series, value] of librarySeries) {
    assert.equal(value, serviceSeries.get(series) ?? 0, series);
  }
});

test("a metric of the library lacks no series that is above 0 in the service", async () => {
  const libraryText = await scrapeLibrary();
  const librarySeries = readSeries(libraryText);
  const libraryNames = new Set(readTypes(libraryText).map(({ name }) => name));

  for (const [series, value] of readSeries(await scrapeService())) {
    const name = series.split("{")[0]!;
    if (libraryNames.has(name)) assert.equal(librarySeries.get(series) ?? 0, value, series);
  }
});

test("policies and nodes beyond the first hundred share a label", async () => {
  const { telemetry, scrape } = createTelemetry();

  // 150 policies and nodes get two events each. The last 50 share the label "(other)", which so counts 100.
  for (let index = 0; index < 300; index += 1) {
    telemetry.onDecision(decisionWith({ policy: `p${index % 150}`, allowed: false }), 1);
    telemetry.onCircuitChange(
      circuitChange(`n${index % 150}:1`, index === 299 ? "open" : "closed"),
    );
  }

  const series = readSeries(await scrape());
  const labelled = [...series.keys()].filter((name) => /_(hits_total|state)\{/.test(name));
  assert.equal(labelled.length, 2 * 101, "each of two metrics has a hundred labels, and (other)");
  assert.equal(series.get('rate_limiter_hits_total{policy="p99"}'), 2);
  assert.equal(series.get('rate_limiter_hits_total{policy="(other)"}'), 100);
  assert.equal(series.get('rate_limiter_store_circuit_state{node="(other)"}'), 2, "open");
});

test("the series of a policy begin at 0, also if it is added later", async () => {
  const { telemetry, scrape } = createTelemetry();
  const policy = { limits: [fixedWindow({ limit: 1, window: "1m" })] };
  const limiter = createLimiter<string>({ telemetry, policies: { api: policy } });

  for (let index = 0; index < 200; index += 1) limiter.setPolicy(`p${index}`, policy);
  await limiter.check({ policy: "p199", key: "k" });

  const series = readSeries(await scrape());
  for (const name of ["api", "p0", "p199"]) {
    for (const source of SOURCES) {
      const denials = `rate_limiter_request_total{policy="${name}",allowed="false",source="${source}"}`;
      assert.equal(series.get(denials), 0);
    }
    assert.equal(series.get(`rate_limiter_degraded_total{policy="${name}",mode="local"}`), 0);
  }
});

// A library pings only now and then, and the alert TidegateStoreDown fires if a count of pings stops rising.
test("pings are not counted", async () => {
  const { telemetry, scrape } = createTelemetry();
  telemetry.storeCalled("ping", "ok");
  assert.doesNotMatch(await scrape(), /ping/);
});
