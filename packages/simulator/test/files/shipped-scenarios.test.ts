// Each scenario that ships with the simulator must show the effect that it was written for. A scenario runs the same
// traffic under several named configurations, and compares each with the "ideal": one exact limiter that gets all
// requests. Most run here with a tenth of their traffic. checks/counts-check.slow.test.ts runs gossip-restarts.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { type ConfigurationReport, type Report, type Scenario, simulate } from "tidegate-simulator";
import { test } from "vitest";
import { readScenario } from "../../src/files/read-scenario.ts";
import { listScenarios, loadShippedScenario } from "../../src/files/shipped-scenarios.ts";

const SCALE = 10;

function load(name: string): Scenario {
  const read = readScenario(name, loadShippedScenario(name));
  assert.ok("scenario" in read, JSON.stringify(read));
  return read.scenario;
}

/** A tenth of the requests, for a tenth of the keys if there are enough. The limits stay. */
function scaled({ traffic, ...scenario }: Scenario): Scenario {
  return {
    ...scenario,
    traffic: traffic.map((stream) => {
      const { keys = [], rate = 0, burst } = stream;
      const hasManyKeys = "count" in keys && keys.count >= SCALE;
      const scaledKeys = hasManyKeys ? { ...keys, count: keys.count / SCALE } : keys;
      if (rate === 0) {
        const scaledBurst = { ...burst!, requests: burst!.requests / SCALE };
        return { ...stream, burst: scaledBurst, keys: scaledKeys };
      }
      return { ...stream, rate: rate / SCALE, keys: scaledKeys };
    }),
  };
}

/** Simulates a scenario, asserts that all its checks held, and returns the report of each configuration by name. */
async function simulateShipped(
  name: string,
  { fullTraffic = false } = {},
): Promise<Record<string, ConfigurationReport>> {
  const report: Report = await simulate(fullTraffic ? load(name) : scaled(load(name)));
  for (const { name: configuration, verdicts } of report.configurations) {
    for (const { check, held, detail } of verdicts) {
      assert.ok(held, `${name}, ${configuration}, ${check}: ${detail}`);
    }
  }
  return Object.fromEntries(report.configurations.map((result) => [result.name, result]));
}

/** Returns the allowed units ÷ those of the ideal, in a span of seconds. */
function overIdeal({ timeline }: ConfigurationReport, [from, until]: [number, number]): number {
  const { intervalMs, allowedUnits, idealUnits } = timeline;
  const sum = (units: readonly number[]) => {
    const span = units.slice((from * 1_000) / intervalMs, (until * 1_000) / intervalMs);
    return span.reduce((total, entry) => total + entry, 0);
  };
  return sum(allowedUnits) / sum(idealUnits);
}

function assertNear(actual: number, expected: number, { within }: { within: number }): void {
  assert.ok(
    Math.abs(actual - expected) < within,
    `${actual} is not within ${within} of ${expected}`,
  );
}

test("every scenario of the package is valid and has a description", () => {
  const names = listScenarios();
  assert.deepEqual(names, [
    "attacker",
    "envoy-quota",
    "failover",
    "gossip-partition",
    "gossip-restarts",
    "model-budgets",
    "notifications",
    "redis-killed",
    "regions",
  ]);
  for (const name of names) assert.ok(load(name).name.length > 20);
});

test("envoy-quota: 1, 5 and 50 Envoys use the limit, also 15 s after the faults", {
  tags: "long",
}, async () => {
  const reports = await simulateShipped("envoy-quota", { fullTraffic: true });

  for (const { name, timeline, messagesPerEnvoySecond } of Object.values(reports)) {
    // The limit is 1,000 a second. At 60 s, a node crashes, and in the larger fleets an Envoy stops.
    for (const second of [30, 75]) {
      // The timeline has two entries for each second. In 30 seconds, the limit allows 30,000 units.
      const units = timeline.allowedUnits
        .slice(2 * second, 2 * (second + 30))
        .reduce((sum, entry) => sum + entry);
      assert.ok(
        units >= 0.95 * 30_000 && units <= 1.03 * 30_000,
        `${name}, from ${second} s: ${units}`,
      );
    }
    assert.ok(messagesPerEnvoySecond! <= 1);
  }
});

test("redis-killed: each onStoreFailure has a different cost", { tags: "long" }, async () => {
  const {
    deny,
    allow,
    local,
    share,
    "hybrid, share": hybrid,
  } = await simulateShipped("redis-killed");

  assert.ok(deny!.allowedOverIdeal! < 0.9);
  assert.ok(deny!.deniedEarlyUnits > 0.1 * deny!.units);
  assert.ok(allow!.allowedOverIdeal! > 1.1);
  assert.ok(local!.allowedOverIdeal! > 1.1);
  assert.equal(local!.falseDenials.requests, 0);
  for (const report of [share!, hybrid!]) {
    assert.ok(report.falseDenials.requests > 0);
    assertNear(report.allowedOverIdeal!, 1, { within: 0.05 });
    assert.ok(report.sources.fallback! > 0);
  }
});

test("failover: the units of the lost half second are allowed again", {
  tags: "long",
}, async () => {
  const { "central, deny": central, "hybrid, deny": hybrid } = await simulateShipped("failover", {
    fullTraffic: true,
  });

  const { detail } = central!.verdicts.find(({ check }) => check === "bound")!;
  const lost = Number(/plus (\d+) units lost in a failover/.exec(detail)![1]);
  assert.ok(lost > 200 && lost < 300, `half a second of 500 a second: ${lost}`);
  assert.equal(central!.allowedUnits - central!.idealUnits, lost);
  assert.ok(hybrid!.allowedUnits <= 1.25 * hybrid!.idealUnits + lost);
});

test("notifications: hybrid calls the store rarely, and stays within its overshoot", {
  tags: "long",
}, async () => {
  const { central, hybrid, local } = await simulateShipped("notifications");

  assertNear(central!.allowedOverIdeal!, 1, { within: 0.01 });
  assert.ok(hybrid!.allowedOverIdeal! <= 1.25 && hybrid!.allowedOverIdeal! > 0.97);
  assert.ok(local!.allowedOverIdeal! > 1.5);
  assert.ok(hybrid!.storeCalls < central!.storeCalls / 2);
});

test("attacker: the store has little load, and other users lose nothing", {
  tags: "long",
}, async () => {
  const { central, hybrid, gossip, local } = await simulateShipped("attacker");

  // Stream 0 has the ordinary users, and stream 1 the attacker.
  const attacker = central!.traffic[1];
  assert.ok(central!.sources.cache! > attacker!.units / 2, "the nodes remember denials");
  assert.ok(central!.storeCalls < central!.requests / 2);
  for (const { name, traffic } of [central!, hybrid!, gossip!, local!]) {
    assert.equal(traffic[0]!.allowedUnits, traffic[0]!.idealUnits, name);
  }
  assert.ok(local!.traffic[1]!.allowedUnits > 2 * attacker!.allowedUnits);
});

test("gossip-partition: each side allows the whole limit or its share, then the nodes converge", {
  tags: "long",
}, async () => {
  // Five nodes are split into two sides from 20 s to 40 s.
  const runs = await simulateShipped("gossip-partition");
  const { "every 0.1 s": fast, "every 1 s": medium, "every 5 s": slow } = runs;
  const share = runs["every 0.1 s, share"]!;

  // Before and after the partition, the nodes match the ideal.
  for (const report of [fast!, share]) {
    assertNear(overIdeal(report, [5, 20]), 1, { within: 0.01 });
    assertNear(overIdeal(report, [45, 60]), 1, { within: 0.01 });
  }

  // During the partition, each side allows the whole limit, or only its share.
  assertNear(overIdeal(fast!, [25, 40]), 2, { within: 0.1 });
  assertNear(overIdeal(share, [25, 40]), 1, { within: 0.1 });

  assert.ok(fast!.messages.sentBytes > 5 * medium!.messages.sentBytes);
  // The early reports at the start of the flood weigh more with a long interval.
  assert.ok(medium!.messages.sentBytes > 2 * slow!.messages.sentBytes);

  const errorBefore = (report: ConfigurationReport) =>
    Math.max(...[0, 5, 10, 15].map((from) => Math.abs(overIdeal(report, [from, from + 5]) - 1)));
  for (const [shorter, longer] of [
    [fast!, medium!],
    [medium!, slow!],
  ] as const) {
    assert.ok(longer.messages.sent < shorter.messages.sent, `${longer.name} sends fewer messages`);
    assert.ok(errorBefore(longer) > errorBefore(shorter), `${longer.name} is less accurate`);
    assert.ok(longer.allowedUnits < shorter.allowedUnits, `${longer.name} allows less in total`);
  }
  assert.ok(
    overIdeal(medium!, [20, 25]) < 1.1,
    "with a longer interval, the partition is found later",
  );
  assert.ok(overIdeal(medium!, [30, 40]) > 1.9);
});

test("regions: a remote store adds latency, gossip does not, and weights keep the limit", {
  tags: "long",
}, async () => {
  // The store is in one of two regions. They are 40 ms apart each way, and cut apart from 15 s to 30 s.
  const { central, gossip, "gossip, by weight": weighted } = await simulateShipped("regions");

  assert.ok(central!.latencyMs.p99 > 80);
  assert.ok(central!.sources.fallback! > 0);
  assert.equal(gossip!.latencyMs.max, 0);
  assert.ok(overIdeal(gossip!, [20, 30]) > 1.5, "each region has the whole limit");
  assertNear(overIdeal(weighted!, [22, 30]), 1, { within: 0.05 });
  assertNear(overIdeal(gossip!, [34, 45]), 1, { within: 0.03 });
});

test("a limit in a scenario equals the same limit of the library", () => {
  const limits = load("attacker").configurations.central!.limits;
  assert.deepEqual(limits, [tokenBucket({ capacity: 20, refill: "10/s" })]);
});

test("model-budgets: users keep their tokens, and the agent gets its budget", {
  tags: "long",
}, async () => {
  const { tokens, "tokens and calls": bounded } = await simulateShipped("model-budgets", {
    fullTraffic: true,
  });

  // The agent's budget refills at 60,000 tokens a minute, for three minutes.
  const [users, agent] = tokens!.traffic;
  assert.equal(users!.allowedUnits, users!.units);
  assert.ok(agent!.allowedUnits >= 180_000 && agent!.allowedUnits < 0.1 * agent!.units);
  assert.ok(
    bounded!.traffic[1]!.allowedUnits < 0.7 * agent!.allowedUnits,
    "three calls in flight slow the agent down",
  );
});
