// A report describes each fault of a scenario in a few words.

import assert from "node:assert/strict";
import { simulate } from "tidegate-simulator";
import { test } from "vitest";
import { describeFault } from "../../src/reports/describe-fault.ts";
import { limits } from "./example-report.ts";

test("the options of a fault are described", async () => {
  const base = { name: "faults", duration: "6s", nodes: { regions: { eu: 1, us: 1 } } } as const;
  const { faults } = await simulate({
    ...base,
    traffic: [{ rate: 5, keys: ["a"] }],
    configurations: { central: { limits } },
    faults: [
      { fault: "store-refuses", at: "1s", for: "1s", forgets: true },
      { fault: "store-hangs", at: "3s", for: "1s" },
      { fault: "store-hangs", at: "4s", for: "1s", loses: "500ms" },
      { fault: "partition", at: "1s", for: "1s", nodes: [2], lost: "answers" },
      { fault: "network", at: "1s", for: "1s", loss: 0.5, betweenRegions: { latencyMs: 300 } },
      { fault: "clock-step", at: "5s", nodes: [1], stepMs: -20 },
    ],
  });

  assert.deepEqual(faults.map(describeFault), [
    "store refuses, comes back empty",
    "store hangs",
    "store hangs, fails over without its last 500 ms",
    "partition, store | node 2, answers",
    "network, loss 0.5, latencyMs 300 between regions",
    "clock step, node 1, -20 ms",
  ]);
});

test("a partition is described by its sides", () => {
  const times = { fault: "partition", fromMs: 0, untilMs: 1 };
  const nodes = [1, 2, 3, 5, 4];
  const sides = [[1, 2, 3, 5], [4]];

  assert.equal(
    describeFault({ ...times, nodes, sides, lost: "both" }),
    "partition, nodes 1 to 3, 5 | 4",
  );
  assert.match(describeFault({ ...times, nodes, sides, lost: "back" }), / \| 4, back$/);
  assert.equal(
    describeFault({ ...times, nodes, sides, storeSide: 2, lost: "both" }),
    "partition, nodes 1 to 3, 5 | 4 and store",
  );
});
