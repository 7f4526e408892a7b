// The most important faults, shortened, under the load of three processes: decisions follow the documented failure
// policy, every call settles, and no rejection stays unhandled. `npm run explore -- faults` runs all faults, longer.

import assert from "node:assert/strict";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { afterAll, beforeAll, describe, test } from "vitest";
import { FAULTS } from "./faults.ts";
import { Nodes } from "./nodes.ts";
import { MODES } from "./orders.ts";
import { runFault } from "./run-fault.ts";
import { wrongAnswers, wrongNodes } from "./verdict.ts";

const CENTRAL_FAULTS = [
  "killed-empty",
  "killed-with-data",
  "frozen",
  "frozen-redis",
  "refused-at-start",
  "cut-mid-reply",
  "mute",
  "full",
  "read-only",
  "scripts-flushed",
  "busy",
  "sentinel-failover",
  "cluster-master-lost",
  "cluster-slots-move",
  "rotated-password",
  "blocked-loop",
  "clock-back",
];

/** Those of them for which credit makes a difference. */
const HYBRID_FAULTS = ["killed-empty", "killed-with-data", "frozen", "blocked-loop"];

/** `npm test` runs these, with `central`. */
const COMMONEST = ["killed-empty", "frozen", "cut-mid-reply"];

const unhandled: string[] = [];
const recordUnhandled = (error: unknown) => unhandled.push(String(error));

describe("under load from three nodes", { skip: withoutRedis }, () => {
  let nodes: Nodes;
  beforeAll(() => {
    process.on("unhandledRejection", recordUnhandled);
    nodes = new Nodes(3);
  });
  afterAll(async () => {
    process.off("unhandledRejection", recordUnhandled);
    await nodes.stop();
  });

  const runs = [
    ...CENTRAL_FAULTS.map((name) => ({ name, coordination: "central" as const })),
    ...HYBRID_FAULTS.map((name) => ({ name, coordination: "hybrid" as const })),
  ];
  for (const { name, coordination } of runs) {
    const fault = FAULTS.find((one) => one.name === name);
    assert.ok(fault !== undefined, `there is no fault ${name}`);
    const tags = COMMONEST.includes(name) && coordination === "central" ? [] : "long";
    test(`${fault.title}, ${coordination}: right answers, nothing pending, few probes`, {
      tags,
    }, async () => {
      const run = await runFault(fault, nodes, {
        coordination,
        modes: MODES,
        timeoutMs: 50,
        beforeMs: 600,
        outageMs: 1_000,
        afterMs: 200,
      });

      assert.deepEqual(wrongNodes(run), []);
      for (const mode of MODES) assert.deepEqual(wrongAnswers(run, mode), [], mode);
      assert.deepEqual(unhandled, []);
    });
  }
});
