// `validateScenario()` returns either `checked`, the scenario as the simulator uses it, or all its `problems` at once,
// each with a field and a message. These tests cover problems that come together, and scenarios that must be accepted.
// scenario.invalid-fields.test.ts has the message of each single problem.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { type Scenario, validateScenario } from "tidegate-simulator";
import { test } from "vitest";

const limits = [tokenBucket({ capacity: 50, refill: "50/s" })];
const VALID: Scenario = {
  name: "right",
  duration: "10s",
  nodes: { count: 3 },
  traffic: [{ rate: 100, keys: ["a"] }],
  configurations: { central: { limits } },
};

test("all problems are reported together", () => {
  const result = validateScenario({
    ...VALID,
    seed: 0.5,
    nodes: { count: 0 },
    network: { loss: -1 },
    configurations: { a: { limits, timeout: "2s", onStoreFailure: "maybe" as "deny" } },
  });

  assert.ok("problems" in result);
  assert.deepEqual(
    result.problems.map(({ field }) => field),
    [
      "seed",
      "nodes.count",
      "network.loss",
      "configurations.a.timeout",
      "configurations.a.onStoreFailure",
    ],
  );
});

test("an invalid part does not hide the problems between other parts", () => {
  const result = validateScenario({
    ...VALID,
    name: undefined as never,
    traffic: [5, { rate: 1, keys: ["a"], until: "11s" }],
    configurations: { a: { limits, minCredit: 5, maxOvershoot: 0.5 } },
    faults: [{ fault: "crash" }, { fault: "reload", at: "11s" }],
  } as Scenario);

  assert.ok("problems" in result);
  assert.deepEqual(result.problems.map(({ field }) => field).sort(), [
    "configurations.a.maxOvershoot",
    "configurations.a.minCredit",
    "faults[0].at",
    "faults[0].for",
    "faults[1].at",
    "name",
    "traffic[0]",
    "traffic[1].until",
  ]);
});

// If `nodes` is invalid, their number is unknown. So only what is wrong with any number of nodes may be reported.
for (const nodes of [{ count: 0 }, { cuont: 6 }, 3, { regions: { eu: 2, us: 0 } }, {}]) {
  test(`with the invalid nodes ${JSON.stringify(nodes)}, other errors name no number of nodes`, () => {
    const result = validateScenario({
      ...VALID,
      nodes,
      traffic: [
        { rate: 1, keys: ["a"], weights: [1, 2, 3, 4, 5] },
        { rate: 1, keys: ["a"], weights: [0] },
      ],
      configurations: { a: { limits, regions: { eu: 2, us: 1 } } },
      faults: [
        { fault: "crash", at: 0, for: "1s", nodes: [4] },
        { fault: "crash", at: "1s", for: "1s", nodes: [0] },
        { fault: "crash", at: "2s", for: "1s" },
        {
          fault: "partition",
          at: 0,
          for: "1s",
          sides: [
            [1, 2],
            [3, 4],
          ],
        },
        { fault: "partition", at: 0, for: "1s", sides: ["eu", "us"] },
      ],
    } as Scenario);

    assert.ok("problems" in result);
    const others = result.problems.filter(({ field }) => !field.startsWith("nodes"));
    assert.deepEqual(
      others.map(({ message }) => message),
      [
        "traffic[1].weights must be a list of numbers, one for each node, not all of them 0, got [0]",
        "faults[1].nodes must be a list of nodes from 1 on, got [0]",
      ],
    );
  });
}

test("a valid scenario is accepted", () => {
  assert.ok("checked" in validateScenario(VALID));
});

test("faults of one kind may overlap on different nodes, and may follow each other", () => {
  const faults = [
    { fault: "crash", at: 0, for: "1s", nodes: [1] },
    { fault: "crash", at: 0, for: "1s", nodes: [2, 3] },
    { fault: "crash", at: "1s", for: "1s" },
  ] as const;

  assert.ok("checked" in validateScenario({ ...VALID, faults }));
});

test("the sides of a partition are regions or lists of nodes", () => {
  const nodes = { regions: { eu: 2, us: 1 } };
  const faults = [
    { fault: "partition", at: 0, for: "2s", sides: ["eu", [3]], store: 1 },
    { fault: "partition", at: "1s", for: "2s", sides: [[1], [2]], lost: "back" },
  ] as const;

  const result = validateScenario({ ...VALID, nodes, faults });

  assert.ok("checked" in result, JSON.stringify(result));
  assert.deepEqual(result.checked.regions, ["eu", "eu", "us"]);
  const [first] = result.checked.faults;
  assert.deepEqual(first?.sides, [[1, 2], [3]]);
  assert.equal(first?.storeSide, 1);
  assert.equal(first?.lost, "both");
});
