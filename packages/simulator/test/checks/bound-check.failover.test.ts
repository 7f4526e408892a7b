// In a failover a replica takes over, which lacks the latest writes, so their units can be allowed again. The check
// "bound" must tolerate exactly that many. Two whole simulations show this first. Then the check gets invented
// decisions, which lie exactly at the bound or one unit beyond it.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import {
  type ConfigurationReport,
  type FaultOptions,
  type Scenario,
  simulate,
  VirtualTime,
  validateScenario,
} from "tidegate-simulator";
import { test } from "vitest";
import { Checkers } from "../../src/checks/checkers.ts";
import type { DecidedRequest, SimulatedNode } from "../../src/world/simulated-node.ts";

const START_US = Date.UTC(2026, 0, 1) * 1_000;

const hundredAnHour = [fixedWindow({ limit: 100, window: "1h" })];

/** Fifty requests a second of one key, so that a window of a hundred is full after two seconds. */
async function simulateFaults(
  configuration: Scenario["configurations"][string],
  faults: readonly FaultOptions[],
): Promise<ConfigurationReport> {
  const { configurations } = await simulate({
    name: "failover",
    duration: "8s",
    nodes: { count: 3 },
    traffic: [{ rate: 50, arrivals: "constant", keys: ["a"], spread: "round-robin" }],
    configurations: { configuration: { onStoreFailure: "deny", ...configuration } },
    faults,
  });
  return configurations[0]!;
}

test("central: a failover repeats exactly the allowed requests of the lost time", async () => {
  const failover = { fault: "store-refuses", at: "1500ms", for: "500ms", loses: "1s" } as const;

  const { allowedUnits, verdicts } = await simulateFaults({ limits: hundredAnHour }, [failover]);

  // The limit of 100, and the 50 requests of the lost second.
  assert.equal(allowedUnits, 150);
  assert.deepEqual(verdicts[0], {
    check: "bound",
    held: true,
    detail: "1 key within the limits on all nodes together, plus 50 units lost in a failover",
  });
});

test("hybrid: a failover repeats at most the units debited in the lost time", async () => {
  const failover = { fault: "store-hangs", at: "1500ms", for: "500ms", loses: "1s" } as const;
  const hybrid = { limits: hundredAnHour, coordination: "hybrid" } as const;

  const { allowedUnits, verdicts } = await simulateFaults(hybrid, [failover]);

  const { held, detail } = verdicts[0]!;
  const lost = Number(/plus (\d+) units lost in a failover/.exec(detail)![1]);
  assert.ok(held, detail);
  assert.ok(lost >= 30 && lost <= 100, `${lost} units were lost, and a second has about 50`);
  assert.ok(allowedUnits > 100 && allowedUnits <= 100 + lost, `${allowedUnits}, lost ${lost}`);
});

/** Builds a request for the key "a" that was allowed. It has only the fields that the checks read. */
function allowedRequest(
  { atMs, units }: Allowed,
  { policy, source }: { policy: unknown; source: "store" | "credit" },
): DecidedRequest {
  return {
    request: { atUs: 1_000 * atMs, stream: 0, key: "a", units, node: 0 },
    parts: [{ policy, key: "a", cost: units }],
    decision: { allowed: true, source },
    node: { index: 0 },
    decidedUs: START_US + 1_000 * atMs,
  } as unknown as DecidedRequest;
}

interface Allowed {
  readonly atMs: number;
  readonly units: number;
}

/** Judges units of the key "a", allowed by a store that fails over after 5 s without its last second. */
function judgeBound(
  coordination: "central" | "hybrid",
  allowed: readonly Allowed[],
  { lostByKey = {} }: { lostByKey?: Record<string, number> } = {},
) {
  const result = validateScenario({
    name: "failover",
    duration: "10s",
    nodes: { count: 1 },
    traffic: [{ rate: 10, keys: ["a"] }],
    configurations: { one: { limits: hundredAnHour, coordination } },
    faults: [{ fault: "store-refuses", at: "5s", for: "1s", loses: "1s" }],
  });
  assert.ok("checked" in result, JSON.stringify(result));
  const { checked: scenario } = result;
  const subject = { scenario, configuration: scenario.configurations[0]!, startUs: START_US };
  const checkers = new Checkers(subject, new VirtualTime(START_US), {
    units: () => ({ units: 0, allowedUnits: 0, idealUnits: 0 }),
    isNeverDeniedByIdeal: () => false,
  });

  const { policy } = subject.configuration;
  const source = coordination === "central" ? "store" : "credit";
  for (const each of allowed) checkers.answered(allowedRequest(each, { policy, source }));

  // The store lists its losses by policy and key, and every simulated policy has the same name.
  const lostUnits = new Map(
    Object.entries(lostByKey).map(([key, units]) => [`simulated:${key}`, units]),
  );
  const nodes: SimulatedNode[] = [];
  const totals = { allowedUnits: 0, idealUnits: 0, lostUnits };
  return checkers.verdicts(nodes, totals).find(({ check }) => check === "bound")!;
}

test("central: one unit more than the lost ones is detected, before and after the failover", () => {
  // The replica has the writes up to 4,000 ms, so it lacks the 40 units.
  const before = [
    { atMs: 4_000, units: 60 },
    { atMs: 4_001, units: 40 },
  ];

  const onlyLostUnits = judgeBound("central", [...before, { atMs: 7_000, units: 40 }]);
  const oneMoreAfter = judgeBound("central", [...before, { atMs: 7_000, units: 41 }]);
  const oneMoreBefore = judgeBound("central", [...before, { atMs: 5_000, units: 1 }]);

  assert.ok(onlyLostUnits.held);
  assert.equal(
    oneMoreAfter.detail,
    '"a" was allowed 1 unit beyond limit simulated on all nodes together, plus 40 units lost in a failover',
  );
  assert.partialDeepStrictEqual(oneMoreBefore, { held: false, atMs: 5_000 });
});

test("hybrid: the allowance is the lost units of the same key, and of no other", () => {
  // Within one window, hybrid may allow 1.5 times the limit of 100. The later 30 pass only if as many were lost.
  const asked = [
    { atMs: 4_500, units: 150 },
    { atMs: 7_000, units: 30 },
  ];

  assert.ok(judgeBound("hybrid", asked, { lostByKey: { a: 30 } }).held);
  assert.ok(!judgeBound("hybrid", asked, { lostByKey: { a: 29 } }).held);
  assert.ok(!judgeBound("hybrid", asked, { lostByKey: { b: 30 } }).held);
});
