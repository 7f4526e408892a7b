// The library has metrics of its own, in "tidegate/opentelemetry". They must equal those of the service, so that one
// dashboard fits both. The tests send events straight to the telemetry, and read its instruments through a fake meter.
// That telemetry also passes on the warnings of the library.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { type CircuitState, createLimiter, fixedWindow, type Warning } from "tidegate";
import type { GossipStatus, InternalTelemetry } from "tidegate/internal";
import { REMAINING_BOUNDS, SOURCES } from "tidegate/internal/options";
import { type OpenTelemetryMeter, openTelemetry } from "tidegate/opentelemetry";
import { test, vi } from "vitest";
import { systemTimers } from "../../../../control/src/base/timers.ts";
import { GossipCounts } from "../../../../control/src/traffic/gossip-counts.ts";
import { collectPolicyFacts } from "../../../../control/src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../../../control/src/traffic/service-telemetry.ts";
import { Overload } from "../../../src/calls/overload.ts";
import { gossipMetrics } from "../../../src/node/peers/gossip-metrics.ts";
import { trafficMetrics } from "../../../src/node/traffic/metrics.ts";
import { type Sample, writeMetric } from "../../../src/telemetry/exposition.ts";
import { MetricRegistry } from "../../../src/telemetry/metric-registry.ts";
import { createLogLines, decisionWith } from "../../service-support.ts";
import { readSeries } from "../../telemetry/read-series.ts";

type Callback = Parameters<
  ReturnType<OpenTelemetryMeter["createObservableGauge"]>["addCallback"]
>[0];

/** Creates the telemetry, with a meter that writes the text format of Prometheus. */
function createTelemetry() {
  const instruments: { name: string; type: "counter" | "gauge"; read: Callback }[] = [];
  const creator = (type: "counter" | "gauge") => (name: string) => ({
    addCallback(read: Callback) {
      instruments.push({ name, type, read });
    },
  });
  const meter = {
    createObservableCounter: creator("counter"),
    createObservableGauge: creator("gauge"),
  };

  const warnings: Warning[] = [];
  const telemetry = openTelemetry({ meter, onWarning: (warning) => warnings.push(warning) });

  async function scrape(): Promise<string> {
    let text = "";
    for (const { name, type, read } of instruments) {
      const samples: Sample[] = [];
      await read({
        observe(value, labels = {}) {
          samples.push({ value, labels });
        },
      });
      text += writeMetric({ name, type, help: "", samples });
    }
    return text;
  }

  return { meter, telemetry: telemetry as Required<InternalTelemetry>, warnings, scrape };
}

const circuitChange = (node: string, state: CircuitState, timeoutMs = 50) => {
  return { node, timeoutMs, state, reason: "no answer" };
};

/** Sends events of every kind, so that each metric has values. */
function sendEvents(telemetry: InternalTelemetry): void {
  // Decisions on both sides of each bound of the histogram. `slice` gives each source another count, and the flags are
  // arbitrary, so that series which are mixed up would differ.
  for (const [index, source] of SOURCES.entries()) {
    for (const remaining of REMAINING_BOUNDS.flatMap((bound) => [bound, bound + 1]).slice(index)) {
      const flags = { allowed: remaining % 3 > 0, soft: remaining === 5, nearLimit: remaining < 3 };
      telemetry.onDecision!(decisionWith({ source, remaining, ...flags }), 1);
    }
  }
  const trial = decisionWith({ policy: "trial", shadow: true });
  telemetry.onDecision!(trial, 1);
  telemetry.onDecision!(decisionWith({ shadow: true, parts: [decisionWith(), trial] }), 1);

  for (const status of ["ok", "ok", "error"] as const) telemetry.storeCalled!("evalsha", status);
  telemetry.count!("memory_evictions", "api");
  telemetry.count!("memory_overflow", "trial");
  telemetry.answeredLate!(decisionWith());

  telemetry.onCircuitChange!(circuitChange("a:1", "open"));
  telemetry.onCircuitChange!(circuitChange("a:1", "closed", 100));
  telemetry.onCircuitChange!(circuitChange("b:1", "half-open"));
  telemetry.onCircuitChange!(circuitChange("c:1", "open"));
  telemetry.onCircuitChange!(circuitChange("c:1", "closed"));
  telemetry.shed!();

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

test("the same events give the same names, types, labels and values as in the service", async () => {
  const { telemetry, scrape } = createTelemetry();

  sendEvents(telemetry);
  const libraryText = await scrape();
  const serviceText = await scrapeService();
  const librarySeries = readSeries(libraryText);
  const serviceSeries = readSeries(serviceText);

  // A series that only one of them has must be 0.
  for (const [name, value] of librarySeries)
    assert.equal(value, serviceSeries.get(name) ?? 0, name);

  const types = [...libraryText.matchAll(/^# TYPE (\w+) \w+$/gm)];
  assert.equal(types.length, 19, "the metrics of the library");
  for (const [line, name] of types) {
    // The library reports a histogram of the service as three gauges.
    assert.ok(serviceText.includes(line.replace(/_(bucket|sum|count) gauge/, " histogram")), line);
    for (const [series, value] of serviceSeries) {
      if (series.split("{")[0] === name)
        assert.equal(librarySeries.get(series) ?? 0, value, series);
    }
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
    assert.equal(series.get(`rate_limiter_degraded_total{policy="${name}",mode="allow"}`), 0);
  }
});

test("a single ping starts no count, which the alert TidegateStoreDown would see stand still", async () => {
  const { telemetry, scrape } = createTelemetry();
  telemetry.storeCalled("ping", "ok");
  assert.doesNotMatch(await scrape(), /ping/);
});

test("each warning arrives once, and names Redis or the address of the service", () => {
  const { telemetry, warnings } = createTelemetry();

  // The node "" is a single Redis, and a URL is a service. The failed probe in the middle causes no warning.
  for (const node of ["", "http://a:1", "unix:/b"]) {
    for (const state of ["open", "half-open", "open", "closed"] as const) {
      telemetry.onCircuitChange(circuitChange(node, state));
    }
  }
  for (const policy of ["api", "login"]) {
    telemetry.shed();
    telemetry.count("memory_overflow", policy);
  }
  telemetry.onWarning({ code: "TIDEGATE_STORE_SLOW", message: "slow" });

  const expected = [
    /STORE_UNAVAILABLE .*Check that the store is running/,
    /STORE_BACK The shared store/,
    /STORE_UNAVAILABLE The Tidegate service at http:\/\/a:1/,
    /STORE_BACK The Tidegate service/,
    /STORE_UNAVAILABLE The Tidegate service at unix:\/b/,
    /STORE_BACK The Tidegate service/,
    /OVERLOADED/,
    /MEMORY_FULL .*policy api/,
    /STORE_SLOW/,
  ];
  assert.equal(warnings.length, expected.length);
  for (const [index, { code, message }] of warnings.entries()) {
    assert.match(`${code} ${message}`, expected[index]!);
  }
});

test("warnings go to the process by default", () => {
  const emitWarning = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);

  openTelemetry({ meter: createTelemetry().meter }).onCircuitChange!(circuitChange("", "open"));

  assert.match(String(emitWarning.mock.calls[0]?.[0]), /Limits are not enforced/);
});

test("wrong options are rejected by name", () => {
  const { meter } = createTelemetry();
  assert.throws(() => openTelemetry({ meter: {} as never }), /meter must be a Meter/);
  assert.throws(
    () => openTelemetry({ meter, onWarning: 1 as never }),
    /onWarning must be a function/,
  );
  assert.throws(() => openTelemetry({ meter, onWarnng: 1 } as never), /did you mean "onWarning"/);
});
