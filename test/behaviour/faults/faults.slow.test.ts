// The most important faults of Redis, each for a short time. Three processes ("nodes") send checks under every failure
// policy while a fault begins, lasts and is repaired. Their decisions must follow the failure policy, every call must
// settle, and no rejection may stay unhandled. `npm run explore -- faults` runs all faults, and for longer.

import assert from "node:assert/strict";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { afterAll, beforeAll, describe, test } from "vitest";
import { FAULTS } from "./faults.ts";
import { Nodes } from "./nodes.ts";
import { MODES } from "./orders.ts";
import { runFault } from "./run-fault.ts";
import { wrongAnswers, wrongNodes } from "./verdict.ts";

/** Names from faults.ts, which run under the coordination `central`. */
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

/** These also run under `hybrid`, where a node may allow requests from memory ("on credit"). */
const HYBRID_FAULTS = ["killed-empty", "killed-with-data", "frozen", "blocked-loop"];

/** `npm test` runs these, with `central`. */
const COMMONEST = ["killed-empty", "frozen", "cut-mid-reply"];

const TIMING = { timeoutMs: 50, beforeMs: 600, outageMs: 1_000, afterMs: 200 };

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
    const fault = FAULTS.find((candidate) => candidate.name === name);
    assert.ok(fault !== undefined, `there is no fault ${name}`);
    const tags = COMMONEST.includes(name) && coordination === "central" ? [] : "long";
    test(`${fault.title}, ${coordination}: right answers, nothing pending, few probes`, {
      tags,
    }, async () => {
      const run = await runFault(fault, nodes, { coordination, modes: MODES, ...TIMING });

      assert.deepEqual(wrongNodes(run), []);
      for (const mode of MODES) assert.deepEqual(wrongAnswers(run, mode), [], mode);
      assert.deepEqual(unhandled, []);
    });
  }
});
