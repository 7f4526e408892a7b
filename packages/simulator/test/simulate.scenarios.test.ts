// Each scenario in scenarios.ts must show the effect that it was written for. A scenario runs the same
// traffic under several named configurations, and compares each with the "ideal": one exact limiter that gets all
// requests. Most run here with a tenth of their traffic. checks/counts-check.slow.test.ts runs gossip-restarts.

import assert from "node:assert/strict";
import {
  type ConfigurationReport,
  type Scenario,
  simulate,
  validateScenario,
} from "tidegate-simulator";
import { describe, test } from "vitest";
import { SCENARIOS } from "./scenarios.ts";

const SCALE = 10;
/** By default, hybrid may allow a quarter more than the ideal. */
const HYBRID_BOUND = 1.25;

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

/** Simulates a scenario, and asserts that all its checks held. `reportOf()` finds a configuration by its name. */
async function simulateNamed(name: keyof typeof SCENARIOS, { fullTraffic = false } = {}) {
  const scenario = SCENARIOS[name];
  const { configurations } = await simulate(fullTraffic ? scenario : scaled(scenario));
  for (const { name: configuration, verdicts } of configurations) {
    for (const { check, held, detail } of verdicts) {
      assert.ok(held, `${name}, ${configuration}, ${check}: ${detail}`);
    }
  }

  const reportOf = (wanted: string): ConfigurationReport =>
    configurations.find((report) => report.name === wanted) ??
    assert.fail(`no configuration ${wanted}`);
  return { configurations, reportOf };
}

interface Span {
  readonly fromS: number;
  readonly untilS: number;
}

function sumUnits(
  { timeline }: ConfigurationReport,
  kind: "allowedUnits" | "idealUnits",
  { fromS, untilS }: Span,
): number {
  const indexOf = (second: number) => (second * 1_000) / timeline.intervalMs;
  return timeline[kind]
    .slice(indexOf(fromS), indexOf(untilS))
    .reduce((sum, units) => sum + units, 0);
}

/** Returns the allowed units ÷ those of the ideal. */
function overIdeal(report: ConfigurationReport, span: Span): number {
  return sumUnits(report, "allowedUnits", span) / sumUnits(report, "idealUnits", span);
}

function assertNear(actual: number, expected: number, { within }: { within: number }): void {
  assert.ok(
    Math.abs(actual - expected) < within,
    `${actual} is not within ${within} of ${expected}`,
  );
}

test("every scenario is valid", () => {
  for (const [name, scenario] of Object.entries(SCENARIOS)) {
    const result = validateScenario(scenario);
    assert.deepEqual("problems" in result ? result.problems : [], [], name);
  }
});

test("envoy-quota: 1, 5 and 50 Envoys use the limit, also 15 s after the faults", {
  tags: "release",
}, async () => {
  // At 60 s, a node crashes, and in the larger fleets an Envoy stops.
  const { configurations } = await simulateNamed("envoy-quota", { fullTraffic: true });
  const limitPerS = 1_000;
  const beforeFaults = { fromS: 30, untilS: 60 };
  const afterFaults = { fromS: 75, untilS: 105 };

  for (const report of configurations) {
    for (const span of [beforeFaults, afterFaults]) {
      const used =
        sumUnits(report, "allowedUnits", span) / (limitPerS * (span.untilS - span.fromS));
      assert.ok(used >= 0.95 && used <= 1.03, `${report.name}, from ${span.fromS} s: ${used}`);
    }
    assert.ok(report.messagesPerEnvoySecond! <= 1);
  }
});

test("redis-killed: each onStoreFailure has a different cost", { tags: "release" }, async () => {
  // Redis is down for 10 of 40 seconds. Users send 1.5 times their limit, and visitors stay within theirs on one node.
  const { reportOf } = await simulateNamed("redis-killed");

  const deny = reportOf("deny");
  assert.ok(deny.allowedOverIdeal! < 0.9, "deny allows too little");
  assert.ok(deny.deniedEarlyUnits > 0.1 * deny.units);

  assert.ok(reportOf("allow").allowedOverIdeal! > 1.1, "allow allows too much");
  assert.ok(reportOf("local").allowedOverIdeal! > 1.1, "local allows too much");
  assert.equal(reportOf("local").falseDenials.requests, 0);

  for (const share of [reportOf("share"), reportOf("hybrid, share")]) {
    assert.ok(share.falseDenials.requests > 0, "a visitor gets only the share of one node");
    assertNear(share.allowedOverIdeal!, 1, { within: 0.05 });
    assert.ok(share.sources.fallback! > 0);
  }
});

test("failover: the units of the lost half second are allowed again", {
  tags: "release",
}, async () => {
  const { reportOf } = await simulateNamed("failover", { fullTraffic: true });
  const central = reportOf("central, deny");
  const hybrid = reportOf("hybrid, deny");
  const unitsPerS = 500;

  const { detail } = central.verdicts.find(({ check }) => check === "bound")!;
  const lost = Number(/plus (\d+) units lost in a failover/.exec(detail)![1]);
  assertNear(lost, unitsPerS / 2, { within: 50 });
  assert.equal(central.allowedUnits - central.idealUnits, lost);
  assert.ok(hybrid.allowedUnits <= HYBRID_BOUND * hybrid.idealUnits + lost);
});

test("notifications: hybrid calls the store rarely, and stays within its overshoot", {
  tags: "release",
}, async () => {
  // Busy tenants send 2.4 times their limit, spread over five nodes.
  const { reportOf } = await simulateNamed("notifications");
  const central = reportOf("central");
  const hybrid = reportOf("hybrid");

  assertNear(central.allowedOverIdeal!, 1, { within: 0.01 });
  assert.ok(hybrid.allowedOverIdeal! <= HYBRID_BOUND && hybrid.allowedOverIdeal! > 0.97);
  assert.ok(reportOf("local").allowedOverIdeal! > 1.5, "each node has the whole limit");
  assert.ok(hybrid.storeCalls < central.storeCalls / 2);
});

test("attacker: the store has little load, and other users lose nothing", {
  tags: "release",
}, async () => {
  const { reportOf } = await simulateNamed("attacker");
  const usersOf = (name: string) => reportOf(name).traffic[0]!;
  const attackerOf = (name: string) => reportOf(name).traffic[1]!;

  const central = reportOf("central");
  assert.ok(central.sources.cache! > attackerOf("central").units / 2, "the nodes remember denials");
  assert.ok(central.storeCalls < central.requests / 2);
  for (const name of ["central", "hybrid", "gossip", "local"]) {
    assert.equal(usersOf(name).allowedUnits, usersOf(name).idealUnits, name);
  }
  assert.ok(attackerOf("local").allowedUnits > 2 * attackerOf("central").allowedUnits);
});

describe("gossip-partition: five nodes are split into two sides from 20 s to 40 s", () => {
  // The tests share one simulation, which the first of them starts.
  let simulation: ReturnType<typeof simulateNamed> | undefined;
  async function reportOf(configuration: string): Promise<ConfigurationReport> {
    simulation ??= simulateNamed("gossip-partition");
    return (await simulation).reportOf(configuration);
  }

  test("before and after the partition, the nodes match the ideal", {
    tags: "release",
  }, async () => {
    for (const report of [await reportOf("every 0.1 s"), await reportOf("every 0.1 s, share")]) {
      assertNear(overIdeal(report, { fromS: 5, untilS: 20 }), 1, { within: 0.01 });
      assertNear(overIdeal(report, { fromS: 45, untilS: 60 }), 1, { within: 0.01 });
    }
  });

  test("each side allows the whole limit, or only its share", { tags: "release" }, async () => {
    const partition = { fromS: 25, untilS: 40 };

    assertNear(overIdeal(await reportOf("every 0.1 s"), partition), 2, { within: 0.1 });
    assertNear(overIdeal(await reportOf("every 0.1 s, share"), partition), 1, { within: 0.1 });
  });

  test("with a longer interval, the partition is found later", { tags: "release" }, async () => {
    const report = await reportOf("every 1 s");

    assert.ok(overIdeal(report, { fromS: 20, untilS: 25 }) < 1.1);
    assert.ok(overIdeal(report, { fromS: 30, untilS: 40 }) > 1.9);
  });

  function worstErrorBeforePartition(report: ConfigurationReport): number {
    const spans = [0, 5, 10, 15].map((fromS) => ({ fromS, untilS: fromS + 5 }));
    return Math.max(...spans.map((span) => Math.abs(overIdeal(report, span) - 1)));
  }

  // The bytes fall less than the interval grows, because of the early reports at the start of the flood.
  for (const { fast, slow, bytesFactor } of [
    { fast: "every 0.1 s", slow: "every 1 s", bytesFactor: 5 },
    { fast: "every 1 s", slow: "every 5 s", bytesFactor: 2 },
  ]) {
    test(`gossip ${slow} sends less than ${fast}, is less accurate, and allows less`, {
      tags: "release",
    }, async () => {
      const faster = await reportOf(fast);
      const slower = await reportOf(slow);

      assert.ok(faster.messages.sentBytes > bytesFactor * slower.messages.sentBytes);
      assert.ok(slower.messages.sent < faster.messages.sent);
      assert.ok(worstErrorBeforePartition(slower) > worstErrorBeforePartition(faster));
      assert.ok(slower.allowedUnits < faster.allowedUnits);
    });
  }
});

test("regions: a remote store adds latency, gossip does not, and weights keep the limit", {
  tags: "release",
}, async () => {
  // The store is in one of two regions, which are cut apart from 15 s to 30 s.
  const { reportOf } = await simulateNamed("regions");
  const oneWayMs = 40;

  const central = reportOf("central");
  assert.ok(central.latencyMs.p99 > 2 * oneWayMs);
  assert.ok(central.sources.fallback! > 0);

  const gossip = reportOf("gossip");
  assert.equal(gossip.latencyMs.max, 0);
  assert.ok(overIdeal(gossip, { fromS: 20, untilS: 30 }) > 1.5, "each region has the whole limit");
  assertNear(overIdeal(gossip, { fromS: 34, untilS: 45 }), 1, { within: 0.03 });

  assertNear(overIdeal(reportOf("gossip, by weight"), { fromS: 22, untilS: 30 }), 1, {
    within: 0.05,
  });
});

test("model-budgets: users keep their tokens, and the agent gets its budget", {
  tags: "release",
}, async () => {
  const { reportOf } = await simulateNamed("model-budgets", { fullTraffic: true });
  const minutes = 3;
  const agentTokensPerMinute = 60_000;

  const [users, agent] = reportOf("tokens").traffic;
  const [, agentWithFewCalls] = reportOf("tokens and calls").traffic;
  assert.equal(users!.allowedUnits, users!.units);
  assert.ok(
    agent!.allowedUnits >= minutes * agentTokensPerMinute &&
      agent!.allowedUnits < 0.1 * agent!.units,
  );
  assert.ok(
    agentWithFewCalls!.allowedUnits < 0.7 * agent!.allowedUnits,
    "three calls in flight slow the agent down",
  );
});
