// Only the MAX_OWN_SERIES busiest policies have metrics of their own. All others are summed under the label "(other)".
// The busiest are chosen anew each minute. A policy's series appear a minute before they count and stay a minute after,
// because Prometheus would otherwise miss their first and last events.
//
// The node of these tests has five times as many policies as fit, and those that were added first start with the
// series.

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
const POLICY_NAMES = Array.from({ length: 5 * MAX_OWN_SERIES }, (_, index) => `p${index}`);
const LAST_POLICY = POLICY_NAMES.at(-1)!;
const ROTATIONS_PER_MINUTE = 6;
const hitsOf = (policy: string) => `rate_limiter_hits_total{policy="${policy}"}`;

function createNode(names = POLICY_NAMES) {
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
  const node = createNode(POLICY_NAMES.slice(0, MAX_OWN_SERIES));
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
    node.deny(LAST_POLICY, 10);
    const series = await node.scrape();
    minutes.push({
      ownSeries: series.get(hitsOf(LAST_POLICY)),
      otherSeries: series.get(hitsOf("(other)")),
    });
    node.passMinute();
  }

  assert.deepEqual(minutes, [
    { ownSeries: undefined, otherSeries: 10 },
    { ownSeries: 0, otherSeries: 20 },
    { ownSeries: 10, otherSeries: 20 },
  ]);
});

test("a policy keeps its series against one that is a little busier", async () => {
  const node = createNode();
  for (const name of POLICY_NAMES.slice(0, MAX_OWN_SERIES)) node.deny(name, 2);
  // To displace a policy, it would need more than twice its requests.
  node.deny(LAST_POLICY, 3);

  node.passMinute();

  assert.equal((await node.scrape()).has(hitsOf(LAST_POLICY)), false);
});

test("while the busiest change, series are bounded, no counter falls, and increases add up", async () => {
  const node = createNode();
  const highestValues = new Map<string, number>();
  let previousSeries = await node.scrape();

  // The policies form five groups. In each minute all get one denial, and those of one group nine more.
  for (const group of [1, 2, 3, 4, 1, 1, 0, 2]) {
    for (const name of POLICY_NAMES) node.deny(name);
    const busiest = POLICY_NAMES.slice(group * MAX_OWN_SERIES, (group + 1) * MAX_OWN_SERIES);
    for (const name of busiest) node.deny(name, 9);
    node.passMinute();

    const series = await node.scrape();
    const hits = [...series].filter(([name]) => name.startsWith("rate_limiter_hits_total"));
    // The busiest of the previous, the current and the next minute, and "(other)".
    assert.ok(hits.length <= 3 * MAX_OWN_SERIES + 1, String(hits.length));
    // Like Prometheus, which needs two samples of a series for an increase.
    const increase = hits.reduce(
      (sum, [name, now]) => sum + now - (previousSeries.get(name) ?? now),
      0,
    );
    assert.equal(increase, POLICY_NAMES.length + 9 * MAX_OWN_SERIES);

    for (const [name, value] of series) {
      if (!name.includes("policy=")) continue;
      assert.ok(value >= (highestValues.get(name) ?? 0), name);
      highestValues.set(name, value);
    }
    previousSeries = series;
  }
});

test("quota requests of the other policies are summed", () => {
  const { telemetry } = createNode();
  const names = ["p0", ...POLICY_NAMES.slice(-2)];

  for (const name of names) telemetry.onQuotaReport(name, "ann", { allowed: 2, denied: 1 });

  // "p0" has its own series, so only the last two policies are summed.
  assert.deepEqual(telemetry.series().get("(other)")!.quota, { allowed: 4, denied: 2 });
});

test("the status has the last minute of every policy, and the keys of the busiest", () => {
  const node = createNode();
  const minutes = [];

  for (let minute = 0; minute < 3; minute += 1) {
    node.deny(LAST_POLICY, 10);
    const tally = node.telemetry.policies.get(LAST_POLICY)!.traffic!.lastMinute()!;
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
