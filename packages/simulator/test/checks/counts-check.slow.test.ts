// The check "counts": after joins, stops, crashes and partitions, all gossiping nodes must count exactly the allowed
// units. Only what a node allowed just before its crash may be missing. The shipped scenario gossip-restarts draws such
// faults from its seed. The first tests run it, and the others show that the check can fail.

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, type Limit } from "tidegate";
import { type Scenario, simulate, validateScenario } from "tidegate-simulator";
import { SEED } from "tidegate-test-support/seed";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { checkCounts } from "../../src/checks/counts-check.ts";
import type { AllowedPart } from "../../src/checks/judge.ts";
import { readScenario } from "../../src/files/read-scenario.ts";
import { loadShippedScenario } from "../../src/files/shipped-scenarios.ts";
import type { SimulatedNode } from "../../src/world/simulated-node.ts";

const read = readScenario("gossip-restarts", loadShippedScenario("gossip-restarts"));
assert.ok("scenario" in read);
const shipped = read.scenario;

for (let sequence = 0; sequence < sized(3); sequence += 1) {
  test(`sequence ${sequence + 1}: all nodes end with the exact counts`, async () => {
    const duration = `${sized(180, 40)}m`;
    const { faults, configurations } = await simulate({
      ...shipped,
      duration,
      seed: SEED + sequence,
    });

    assert.ok(faults.length >= 8);
    for (const { verdicts } of configurations) {
      assert.ok(verdicts.some(({ check }) => check === "counts"));
      for (const { held, detail } of verdicts) assert.ok(held, detail);
    }
  });
}

/** Returns the verdict on a single node, which has no peer to keep its counts when it loses its files. */
async function countsOfOneNode(limit: Limit) {
  const scenario: Scenario = {
    ...shipped,
    seed: 2,
    duration: "5m",
    churn: "1m",
    nodes: { count: 1 },
    traffic: [{ rate: 1, keys: ["k"] }],
    configurations: {
      gossip: { limits: [limit], coordination: "gossip", gossip: { interval: "2s" } },
    },
  };

  const { verdicts } = (await simulate(scenario)).configurations[0]!;
  return verdicts.find(({ check }) => check === "counts");
}

test("the check fails if restarts hand out units", async () => {
  const verdict = await countsOfOneNode(calendarWindow({ limit: 1_000, per: "month" }));

  assert.equal(verdict?.held, false);

  // Five minutes have about 300 requests, but the node has forgotten most of them.
  assert.match(verdict.detail, /^"k" has 9\d\d units left on the nodes, not 7\d\d to 8\d\d$/);
});

/** Returns the set-up of a run with the second configuration of the shipped scenario. */
function createSubject() {
  const result = validateScenario(shipped);
  assert.ok("checked" in result);
  const scenario = result.checked;
  return { scenario, configuration: scenario.configurations[1]!, startUs: 0 };
}

test("a crash excuses the last units of the crashed node, and no others", () => {
  const subject = createSubject();

  // Node 0 crashes at 1,000 µs, and loses what it allowed from 500 µs on.
  const crashes = [{ node: 0, lostFromUs: 500, atUs: 1_000 }];

  // This node has counted nothing, so the one allowed unit is missing.
  const emptyNode = {
    clockUs: 3_000,
    remaining: () => 1_000,
  } as unknown as SimulatedNode;
  const isExcused = ({ node, trueUs }: { node: number; trueUs: number }) => {
    const allowed = { node, key: "k", cost: 1, trueUs } as AllowedPart;
    return checkCounts(subject, [allowed], [emptyNode], { crashes, operatedKeys: [] })?.held;
  };

  assert.equal(isExcused({ node: 0, trueUs: 500 }), true);
  assert.equal(isExcused({ node: 1, trueUs: 500 }), false, "a unit of another node");
  assert.equal(isExcused({ node: 0, trueUs: 499 }), false, "a unit that was kept");
  assert.equal(isExcused({ node: 0, trueUs: 1_001 }), false, "a unit after the crash");
});

test("the check fails if the nodes differ on a key of the operator", () => {
  const subject = createSubject();

  // After an operator has reset a key, its count is unknown, but the nodes must still agree on it.
  const nodes = [0, 100].map(
    (left) => ({ clockUs: 0, remaining: () => left }) as unknown as SimulatedNode,
  );

  const verdict = checkCounts(subject, [], nodes, { crashes: [], operatedKeys: ["k"] });

  assert.equal(verdict?.held, false);
});

test("the check does not apply to a window that ends during the run", async () => {
  assert.equal(await countsOfOneNode(fixedWindow({ limit: 1_000, window: "2m" })), undefined);
});
