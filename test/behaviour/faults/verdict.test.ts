// The judge of the fault suite accepts a correct run and reports every kind of error.

import assert from "node:assert/strict";
import { describe, test } from "vitest";
import type { Fault, Heard } from "./fault.ts";
import type { ModeReport, NodeReport } from "./orders.ts";
import type { Run } from "./run-fault.ts";
import { wrongAnswers, wrongNodes } from "./verdict.ts";

const KEYS = ["sum", ...[0, 1, 2, 3, 4, 5].map((index) => `after-${index}`)];

function reportOf(changes: Partial<ModeReport> = {}): ModeReport {
  return {
    asked: 400,
    answered: 400,
    rejected: [],
    durationsMs: [],
    waitsMs: [],
    tally: {
      "before store": { allowed: 50, denied: 0 },
      "down fallback": { allowed: 6, denied: 9 },
    },
    allowed: { "sum before store": 50, "outage-1 down fallback": 6, "after-1 after store": 20 },
    sumRemaining: 500_000 - 50,
    late: 0,
    lastCreditAtMs: Number.NaN,
    outageKeys: { hot: { all: 10, degraded: 10 } },
    recoveredAtMs: Object.fromEntries(KEYS.map((key) => [key, 1])),
    ...changes,
  };
}

interface Changes {
  readonly fault?: Partial<Fault>;
  readonly report?: Partial<ModeReport>;
  readonly node?: Partial<NodeReport>;
  readonly heard?: Heard;
  readonly isDown?: Run["isDown"];
  readonly unhandled?: readonly string[];
  readonly coordination?: Run["options"]["coordination"];
}

/** Returns the judge's findings for a run of one node under `local`, which is correct except for `changes`. */
function judged(changes: Changes = {}): string[] {
  const fault: Fault = {
    name: "a-fault",
    title: "A fault",
    leaves: "down",
    open: () => Promise.reject(new Error("not opened")),
    ...changes.fault,
  };
  const node: NodeReport = {
    modes: { local: reportOf(changes.report) },
    circuits: [],
    calls: {},
    newcomers: ["fallback"],
    stallMs: 0,
    unsettled: 0,
    ...changes.node,
  };
  const run: Run = {
    fault,
    options: {
      coordination: changes.coordination ?? "central",
      modes: ["local"],
      timeoutMs: 50,
      beforeMs: 0,
      outageMs: 0,
      afterMs: 0,
    },
    reports: [node],
    isDown: changes.isDown ?? (() => true),
    downAtMs: 0,
    downMs: 1_000,
    endedAtMs: 1_000,
    heard: changes.heard,
    unhandled: changes.unhandled ?? [],
  };
  return [...wrongAnswers(run, "local"), ...wrongNodes(run)];
}

const opened = (atMs: number) => ({ atMs, circuit: "", state: "open" });
const probed = (atMs: number) => ({ atMs, circuit: "", state: "half-open" });

describe("the judge of a fault", () => {
  test("accepts a correct run", () => {
    assert.deepEqual(judged(), []);
    assert.deepEqual(judged({ node: { circuits: [opened(0), probed(50), opened(60)] } }), []);
    assert.deepEqual(judged({ heard: { connections: 9, probes: 0, checks: 0 } }), []);
    assert.deepEqual(judged({ fault: { losses: 1 }, report: { sumRemaining: 500_000 } }), []);
  });

  test("accepts a correct run with credit", () => {
    const tally = {
      "down fallback": { allowed: 1, denied: 1 },
      "down credit": { allowed: 1, denied: 1 },
    };
    const allowed = {
      "sum down credit": 62,
      "outage-1 down credit": 17,
      "outage-1 failing store": 8,
    };
    const report = { tally, allowed, lastCreditAtMs: 2_000 };
    assert.deepEqual(judged({ coordination: "hybrid", report }), []);
  });

  const down = (name: string, allowed: number, denied: number) => ({
    tally: { "down fallback": { allowed: 1, denied: 1 }, [`down ${name}`]: { allowed, denied } },
  });
  const wrong: readonly (readonly [string, Changes, RegExp])[] = [
    ["an unanswered call", { report: { answered: 399 } }, /1 of 400 are not answered/],
    ["a rejection", { report: { rejected: ["TidegateError"] } }, /1 rejected: TidegateError/],
    ["another policy's answer", { report: down("fail-open", 1, 0) }, /fail-open under local/],
    ["a decision by a store that is down", { report: down("store", 0, 1) }, /store that is down/],
    ["an allowed request from memory", { report: down("cache", 1, 0) }, /1 allowed by cache/],
    ["a fault without effect", { report: { tally: {} } }, /the fault was not there/],
    [
      "more than the limit from the fallback of one node",
      { report: { allowed: { "outage-1 down fallback": 21 } } },
      /21 of 20 units/,
    ],
    [
      "too many units from the store",
      { report: { allowed: { "after-1 after store": 21 } } },
      /21 of 20/,
    ],
    ["a used-up key", { report: { allowed: { "hot after store": 1 } } }, /was used up/],
    ["a double charge", { report: { sumRemaining: 500_000 - 101 } }, /101 units charged for 100/],
    ["a lost charge", { report: { sumRemaining: 500_000 - 49 } }, /49 units charged, and 50/],
    ["a lost late charge", { report: { late: 1 } }, /50 units charged, and 51 allowed/],
    ["no recovery", { report: { recoveredAtMs: { sum: 1 } } }, /only 1 of 7 keys recovered/],
    ["degraded neighbours", { isDown: () => false }, /10 of 10 answers degraded/],
    ["credit under central", { report: down("credit", 0, 1) }, /answers from credit under local/],
    [
      "credit that lasts too long",
      { coordination: "hybrid", report: { lastCreditAtMs: 2_003 } },
      /credit given 2003 ms after/,
    ],
    [
      "too many units from credit and the store",
      { report: { allowed: { "after-1 after store": 11, "after-1 after credit": 15 } } },
      /26 of 25/,
    ],
    ["credit for a used-up key", { report: { allowed: { "hot down credit": 1 } } }, /was used up/],
    [
      "unpaid credit although the store always answered",
      { fault: { leaves: "all" }, report: { tally: {}, allowed: { "sum down credit": 51 } } },
      /50 units charged, and 51/,
    ],
    [
      "too much unpaid credit",
      { coordination: "hybrid", report: { allowed: { "sum down credit": 63 } } },
      /50 units charged, and 63/,
    ],
    ["an unhandled rejection", { unhandled: ["Error: x"] }, /not handled: Error: x/],
    ["an early probe", { node: { circuits: [opened(0), probed(40)] } }, /after 40 ms, and not 48/],
    [
      "a second probe too early",
      { node: { circuits: [opened(0), probed(50), opened(60), probed(120)] } },
      /after 60 ms, and not 98/,
    ],
    [
      "calls while it is down",
      { heard: { connections: 0, probes: 0, checks: 1 } },
      /1 script calls/,
    ],
    [
      "pings without a probe",
      { heard: { connections: 0, probes: 1, checks: 0 } },
      /1 pings for 0 probes/,
    ],
    ["a newcomer's rejection", { node: { newcomers: ["rejected: x"] } }, /newcomer rejected: x/],
    ["a close that hangs", { node: { unsettled: 1 } }, /1 close\(\) did not settle/],
  ];
  for (const [what, changes, message] of wrong) {
    test(`reports ${what}`, () => {
      const found = judged(changes);
      assert.ok(
        found.some((one) => message.test(one)),
        `${message} is not in ${JSON.stringify(found)}`,
      );
    });
  }
});
