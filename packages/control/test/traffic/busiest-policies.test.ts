// Metrics and reports with more policies than have series of their own.

import assert from "node:assert/strict";
import { test } from "vitest";
import { showTraffic } from "../../../server/src/node/reports/show-traffic.ts";
import { trafficMetrics } from "../../../server/src/node/traffic/metrics.ts";
import { MetricRegistry } from "../../../server/src/telemetry/metric-registry.ts";
import { decisionWith } from "../../../server/test/service-support.ts";
import { readSeries } from "../../../server/test/telemetry/read-series.ts";
import { MAX_OWN_SERIES } from "../../src/traffic/busiest-policies.ts";
import { collectPolicyFacts } from "../../src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../src/traffic/service-telemetry.ts";

const FACTS = collectPolicyFacts({ limits: [] }, "hybrid");
const NAMES = Array.from({ length: 5 * MAX_OWN_SERIES }, (_, index) => `p${index}`);
const LAST = NAMES.at(-1)!;
const ROTATIONS_PER_MINUTE = 6;
const hitsOf = (policy: string) => `rate_limiter_hits_total{policy="${policy}"}`;

function createNode(names = NAMES) {
  const telemetry = new ServiceTelemetry(Object.fromEntries(names.map((name) => [name, FACTS])));
  const timers = { now: () => 0, afterTick: (work: () => void) => work() };
  const metrics = new MetricRegistry();
  metrics.add(() => trafficMetrics(telemetry));
  return {
    telemetry,
    scrape: async () => readSeries(await metrics.write(timers)),
    deny(policy: string, times = 1) {
      for (let count = 0; count < times; count += 1) {
        telemetry.onDecision(decisionWith({ policy, key: "ann", allowed: false }));
      }
    },
    passMinute() {
      for (let count = 0; count < ROTATIONS_PER_MINUTE; count += 1) telemetry.rotate();
    },
  };
}

test("up to the bound, no policy is summed, also after one has replaced another", async () => {
  const node = createNode(NAMES.slice(0, MAX_OWN_SERIES));
  node.passMinute();

  node.telemetry.setPolicy("p0", undefined);
  node.telemetry.setPolicy("new", FACTS);
  node.deny("new");

  const series = await node.scrape();
  assert.equal(series.get(hitsOf("p0")), undefined);
  assert.equal(series.get(hitsOf("new")), 1);
  assert.equal(series.get(hitsOf("(other)")), undefined);
});

test("a policy that becomes busy gets its series, which start at 0", async () => {
  const node = createNode();
  const minutes = [];

  for (let minute = 0; minute < 3; minute += 1) {
    node.deny(LAST, 10);
    const series = await node.scrape();
    minutes.push({ own: series.get(hitsOf(LAST)), other: series.get(hitsOf("(other)")) });
    node.passMinute();
  }

  assert.deepEqual(minutes, [
    { own: undefined, other: 10 },
    { own: 0, other: 20 },
    { own: 10, other: 20 },
  ]);
});

test("a policy keeps its series against one that is a little busier", async () => {
  const node = createNode();
  for (const name of NAMES.slice(0, MAX_OWN_SERIES)) node.deny(name, 2);
  node.deny(LAST, 3);

  node.passMinute();

  assert.equal((await node.scrape()).has(hitsOf(LAST)), false);
});

test("while the busiest change, series are bounded, no counter falls, and increases add up", async () => {
  const node = createNode();
  const highest = new Map<string, number>();
  let before = await node.scrape();

  for (const group of [1, 2, 3, 4, 1, 1, 0, 2]) {
    for (const name of NAMES) node.deny(name);
    const busiest = NAMES.slice(group * MAX_OWN_SERIES, (group + 1) * MAX_OWN_SERIES);
    for (const name of busiest) node.deny(name, 9);
    node.passMinute();

    const series = await node.scrape();
    const hits = [...series].filter(([name]) => name.startsWith("rate_limiter_hits_total"));
    assert.ok(hits.length <= 3 * MAX_OWN_SERIES + 1, String(hits.length));
    // Like Prometheus, which needs two samples of a series for an increase.
    const increase = hits.reduce((sum, [name, now]) => sum + now - (before.get(name) ?? now), 0);
    assert.equal(increase, NAMES.length + 9 * MAX_OWN_SERIES);

    for (const [name, value] of series) {
      if (!name.includes("policy=")) continue;
      assert.ok(value >= (highest.get(name) ?? 0), name);
      highest.set(name, value);
    }
    before = series;
  }
});

test("quota requests of the other policies are summed", () => {
  const { telemetry } = createNode();
  const names = ["p0", ...NAMES.slice(-2)];

  for (const name of names) telemetry.quotaReported(name, "ann", { allowed: 2, denied: 1 });

  assert.deepEqual(telemetry.series().get("(other)")!.quota, { allowed: 4, denied: 2 });
});

test("the status has the last minute of every policy, and the keys of the busiest", () => {
  const node = createNode();
  const minutes = [];

  for (let minute = 0; minute < 3; minute += 1) {
    node.deny(LAST, 10);
    const tally = node.telemetry.policies.get(LAST)!.traffic!.lastMinute()!;
    const { denied, mostDenied, distinctKeys } = showTraffic(tally);
    minutes.push({ denied, listedKeys: mostDenied.length, distinctKeys });
    node.passMinute();
  }

  assert.deepEqual(minutes, [
    { denied: 10, listedKeys: 0, distinctKeys: 0 },
    { denied: 20, listedKeys: 0, distinctKeys: 0 },
    { denied: 20, listedKeys: 1, distinctKeys: 1 },
  ]);
});
