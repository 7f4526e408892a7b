// Faults that meet each other: one begins when another ends, or hits a node that is down.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { type FaultOptions, simulate } from "tidegate-simulator";
import { test } from "vitest";

const limits = [tokenBucket({ capacity: 20, refill: "10/s" })];

/** Returns the reports of three coordinations on two nodes. */
async function run(faults: readonly FaultOptions[]) {
  const { configurations } = await simulate({
    name: "faults",
    duration: "4s",
    nodes: { count: 2 },
    traffic: [{ rate: 40, keys: ["a"] }],
    configurations: {
      central: { limits },
      hybrid: { limits, coordination: "hybrid" },
      gossip: { limits, coordination: "gossip" },
    },
    faults,
  });
  return configurations;
}

test.each([
  ["crash", "crash"],
  ["crash", "pause"],
  ["pause", "pause"],
  ["store-refuses", "store-hangs"],
] as const)("a %s and an adjacent %s may be listed in any order", async (first, second) => {
  const earlier = { fault: first, at: "1s", for: "1s" };
  const later = { fault: second, at: "2s", for: "1s" };

  assert.deepEqual(await run([later, earlier]), await run([earlier, later]));
});

test("a reload has no effect on a node that is down", async () => {
  const crash = { fault: "crash", nodes: [1], at: "1s", for: "2s" } as const;
  const reload = { fault: "reload", nodes: [1], at: "2500ms" } as const;

  assert.deepEqual(await run([crash, reload]), await run([crash]));
});
