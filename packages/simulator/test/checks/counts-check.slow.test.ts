// Drawn sequences of joins, stops, crashes and partitions, and the check of the counts after them.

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

for (let number = 0; number < sized(3); number += 1) {
  test(`sequence ${number + 1}: all nodes end with the exact counts`, async () => {
    const duration = `${sized(180, 40)}m`;
    const { faults, configurations } = await simulate({
      ...shipped,
      duration,
      seed: SEED + number,
    });

    assert.ok(faults.length >= 8);
    for (const { verdicts } of configurations) {
      assert.ok(verdicts.some(({ check }) => check === "counts"));
      for (const { held, detail } of verdicts) assert.ok(held, detail);
    }
  });
}

/** A single node has no peer to keep its counts if it loses its files. */
async function countsOfOneNode(limit: Limit) {
  const scenario: Scenario = {
    ...shipped,
    seed: 2,
    duration: "5m",
    churn: "1m",
    nodes: { count: 1 },
    traffic: [{ rate: 1, keys: ["k"] }],
    configurations: {
      one: { limits: [limit], coordination: "gossip", gossip: { interval: "2s" } },
    },
  };

  const { verdicts } = (await simulate(scenario)).configurations[0]!;
  return verdicts.find(({ check }) => check === "counts");
}

test("the check fails if restarts hand out units", async () => {
  const verdict = await countsOfOneNode(calendarWindow({ limit: 1_000, per: "month" }));

  assert.equal(verdict?.held, false);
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
  const crashes = [{ node: 0, lostFromUs: 500, atUs: 1_000 }];
  const unaware = { clockUs: 3_000, remaining: () => 1_000 } as unknown as SimulatedNode;
  const isExcused = ({ node, trueUs }: { node: number; trueUs: number }) => {
    const allowed = { node, key: "k", cost: 1, trueUs } as AllowedPart;
    return checkCounts(subject, [allowed], [unaware], { crashes, operatedKeys: [] })?.held;
  };

  assert.equal(isExcused({ node: 0, trueUs: 500 }), true);
  assert.equal(isExcused({ node: 1, trueUs: 500 }), false, "a unit of another node");
  assert.equal(isExcused({ node: 0, trueUs: 499 }), false, "a unit that was kept");
  assert.equal(isExcused({ node: 0, trueUs: 1_001 }), false, "a unit after the crash");
});

test("the check fails if the nodes differ on a key of the operator", () => {
  const subject = createSubject();
  const nodes = [0, 100].map(
    (left) => ({ clockUs: 0, remaining: () => left }) as unknown as SimulatedNode,
  );

  const verdict = checkCounts(subject, [], nodes, { crashes: [], operatedKeys: ["k"] });

  assert.equal(verdict?.held, false);
});

test("the check does not apply to a window that ends during the run", async () => {
  assert.equal(await countsOfOneNode(fixedWindow({ limit: 1_000, window: "2m" })), undefined);
});
