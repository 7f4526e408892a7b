// The checks of a simulation: they pass if a promise is kept, and fail if it is exceeded by one unit.

import assert from "node:assert/strict";
import {
  calendarWindow,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { type CheckResult, type Scenario, VirtualTime, validateScenario } from "tidegate-simulator";
import { test } from "vitest";
import type { Decision, Source } from "../../../tidegate/src/decisions/decision.ts";
import type { GossipStatus } from "../../../tidegate/src/ports/telemetry.ts";
import { numbersOf } from "../../../tidegate/test/support/numbers-of.ts";
import { Checkers } from "../../src/checks/checkers.ts";
import { findExcess } from "../../src/checks/usage-counters.ts";
import type { SimulatedNode } from "../../src/world/simulated-node.ts";

/** The beginning of a minute, and of a day. */
const NOTHING = { units: 0, allowedUnits: 0, idealUnits: 0 };
const START_US = 1_767_225_600_000_000;

type Steps = readonly (readonly [atMs: number, cost: number])[];

const cases: readonly (readonly [string, Limit, Steps, excess: number])[] = [
  [
    "a bucket that is full",
    tokenBucket({ capacity: 5, refill: "5/s" }),
    [
      [0, 5],
      [200, 1],
    ],
    0,
  ],
  [
    "a bucket, a unit more",
    tokenBucket({ capacity: 5, refill: "5/s" }),
    [
      [0, 5],
      [199, 1],
    ],
    0.005,
  ],
  [
    "a bucket, all again",
    tokenBucket({ capacity: 5, refill: "3/s" }),
    [
      [0, 5],
      [999, 5],
    ],
    2.003,
  ],
  [
    "a queue",
    leakyBucket({ rate: "5/s", queue: 4 }),
    [
      [0, 5],
      [0, 1],
    ],
    1,
  ],
  [
    "a window",
    fixedWindow({ limit: 5, window: "1s" }),
    [
      [900, 5],
      [1_000, 5],
    ],
    0,
  ],
  [
    "a window, more",
    fixedWindow({ limit: 5, window: "1s" }),
    [
      [0, 5],
      [999, 2],
    ],
    2,
  ],
  [
    "a day",
    calendarWindow({ limit: 5, per: "day" }),
    [
      [-1, 5],
      [0, 5],
    ],
    0,
  ],
  [
    "a day, more",
    calendarWindow({ limit: 5, per: "day" }),
    [
      [0, 5],
      [86_399_999, 1],
    ],
    1,
  ],
  [
    "a sliding window",
    slidingWindow({ limit: 4, window: "1s" }),
    [
      [0, 4],
      [1_500, 2],
    ],
    0,
  ],
  [
    "a sliding window, more",
    slidingWindow({ limit: 4, window: "1s" }),
    [
      [0, 4],
      [1_499, 2],
    ],
    1,
  ],
  [
    "two windows on",
    slidingWindow({ limit: 4, window: "1s" }),
    [
      [0, 4],
      [2_000, 4],
    ],
    0,
  ],
  [
    "a log",
    slidingLog({ limit: 4, window: "1s" }),
    [
      [100, 4],
      [1_100, 4],
    ],
    0,
  ],
  [
    "a log, more",
    slidingLog({ limit: 4, window: "1s" }),
    [
      [100, 3],
      [1_099, 4],
    ],
    3,
  ],
];
for (const [name, limit, steps, expected] of cases) {
  test(`account of ${name}`, () => {
    const requests = steps.map(([atMs, cost]) => {
      const atUs = START_US + 1_000 * atMs;
      return { atUs, cost, trueUs: atUs };
    });
    const { units, trueUs } = findExcess(numbersOf(limit), requests);
    assert.equal(Number(units.toFixed(3)), expected);
    assert.equal(trueUs, expected === 0 ? 0 : requests[1]!.trueUs);
    const beyond = Math.ceil(expected);
    assert.equal(findExcess(numbersOf(limit), requests, beyond).units, 0);
  });
}

const limits = [fixedWindow({ limit: 3, window: "1m" })];

/** Judges allowed requests, each with a node, a source and a cost. */
function judge(
  options: Scenario["configurations"][string],
  answers: readonly (readonly [node: number, source: Source, cost: number])[],
  nodeOptions: Partial<SimulatedNode> = {},
  count = 2,
  retryAfterMs = 1,
): CheckResult[] {
  const result = validateScenario({
    name: "checks",
    duration: "10s",
    nodes: { count },
    traffic: [{ rate: 1_000, keys: ["a"] }],
    configurations: { configuration: options },
  });
  assert.ok("checked" in result, JSON.stringify(result));
  const { checked } = result;
  const configuration = checked.configurations[0]!;
  const time = new VirtualTime(START_US);
  const subject = { scenario: checked, configuration, startUs: START_US };
  const checkers = new Checkers(subject, time, { units: () => NOTHING, isWithin: () => false });
  const nodes = [0, 1].map((index) => {
    const plain = {
      index,
      generation: 0,
      clockSteps: 0,
      clockUs: START_US,
      pending: 0,
      closing: 0,
    };
    const peers = [{ instance: `${1 - index}`, state: "reachable", lagMs: 0 }];
    const silent = { gossip: () => ({ instance: `${index}`, peers, keys: 0 }) };
    return { ...plain, ...silent, ...nodeOptions } as unknown as SimulatedNode;
  });
  for (const [index, source, cost] of answers) {
    const decision = { allowed: cost > 0, source, retryAfterMs } as Decision;
    // Denials are of one unit.
    const units = Math.max(cost, 1);
    checkers.answered({
      generation: 0,
      request: {
        atUs: 5_000,
        stream: 0,
        traffic: checked.traffic[0]!,
        key: "a",
        units,
        node: index,
      },
      parts: [{ policy: configuration.policy, key: "a", cost: units }],
      endUs: undefined,
      decision,
      node: nodes[index]!,
      decidedUs: START_US + 5_000,
    });
  }
  const allowedUnits = answers.reduce((sum, [, , cost]) => sum + cost, 0);
  const totals = { allowedUnits, idealUnits: 3, lostUnits: new Map() };
  return checkers.verdicts(nodes, totals);
}

const verdictOf = (verdicts: readonly CheckResult[], check: CheckResult["check"]) => {
  return verdicts.find((verdict) => verdict.check === check);
};

test("central: a unit beyond the limits is detected, and requests that the failure policy allows are reported", () => {
  const central = { limits } as const;
  const right = judge(central, [
    [0, "store", 2],
    [1, "store", 1],
    [1, "fail-open", 9],
  ]);
  assert.deepEqual(verdictOf(right, "bound"), {
    check: "bound",
    held: true,
    detail:
      "1 key within the limits on all nodes together; the failure policy allowed 9 units more",
  });
  const wrong = judge(central, [
    [0, "store", 2],
    [1, "store", 2],
  ]);
  assert.deepEqual(verdictOf(wrong, "bound"), {
    check: "bound",
    held: false,
    detail: '"a" was allowed 1 unit beyond limit simulated on all nodes together',
    atMs: 5,
  });
});

test("local: each node has the whole limits", () => {
  const local = { limits, coordination: "local" } as const;
  assert.ok(
    verdictOf(
      judge(local, [
        [0, "local", 3],
        [1, "local", 3],
      ]),
      "bound",
    )!.held,
  );
  assert.ok(!verdictOf(judge(local, [[0, "local", 4]]), "bound")!.held);
});

test("local: a single node must match the ideal, which allows 3 here", () => {
  const local = { limits, coordination: "local" } as const;
  const alone = (cost: number) => verdictOf(judge(local, [[0, "local", cost]], {}, 1), "bound");
  assert.ok(alone(3)!.held);
  assert.deepEqual(alone(2), {
    check: "bound",
    held: false,
    detail: "one node alone allowed 2 units, the ideal 3 units",
  });
});

const hundred = tokenBucket({ capacity: 100, refill: "10/s" });
for (const [name, limit, source, max] of [
  ["a bucket", hundred, "credit", 125],
  ["a window", fixedWindow({ limit: 100, window: "1s" }), "credit", 150],
  ["the store", hundred, "store", 100],
  ["a calendar window", calendarWindow({ limit: 100, per: "day" }), "credit", 100],
  ["a sliding log", slidingLog({ limit: 100, window: "1s" }), "credit", 100],
  ["a limit too small for credit", fixedWindow({ limit: 7, window: "1s" }), "credit", 7],
] as const) {
  test(`hybrid: ${name} allows ${max} units, and not one more`, () => {
    const hybrid = { limits: [limit], coordination: "hybrid" } as const;
    const holds = (cost: number) => verdictOf(judge(hybrid, [[0, source, cost]]), "bound")!.held;
    assert.deepEqual([holds(max), holds(max + 1)], [true, false]);
  });
}

test("gossip: allowed requests that peers have not received yet are tolerated, and kept keys are reported", () => {
  const gossip = { limits, coordination: "gossip", gossip: { interval: "1s" } } as const;
  const bound = (units: number) => {
    const answers = [[0, "local", 3] as const, [1, "local", units] as const];
    return verdictOf(judge(gossip, answers), "bound")!;
  };
  assert.ok(bound(3).held);
  assert.deepEqual(bound(4), {
    check: "bound",
    held: false,
    detail:
      '"a" was allowed 1 unit beyond limit simulated on nodes that reach each other, plus units within the lag; ' +
      "the largest excess was 4 units",
    atMs: 5,
    excesses: [{ algorithm: "fixed-window", limit: 3, windowMs: 60_000, units: 4 }],
  });
  const status = { keys: 1 } as GossipStatus;
  const kept = verdictOf(judge(gossip, [], { gossip: () => status }), "memory")!;
  assert.equal(kept.held, false);
  assert.match(kept.detail, /^nodes store 2 keys, \d+ s after the last request$/);
});

test("large numbers of keys have a thousands separator", () => {
  const status = { keys: 6_400 } as GossipStatus;
  const gossip = { limits, coordination: "gossip", gossip: { interval: "1s" } } as const;
  const kept = verdictOf(judge(gossip, [], { gossip: () => status }), "memory")!;
  assert.match(kept.detail, /^nodes store 12,800 keys, /);
});

test("an unanswered request is detected", () => {
  const verdicts = judge({ limits }, [], { pending: 1 } as Partial<SimulatedNode>);
  assert.deepEqual(verdictOf(verdicts, "answers"), {
    check: "answers",
    held: false,
    detail: "2 requests without an answer at the end",
  });
});

test("a limiter that does not close and a denial without a time to retry are detected", () => {
  const closing = judge({ limits }, [], { closing: 1 } as Partial<SimulatedNode>);
  assert.match(verdictOf(closing, "answers")!.detail, /, 2 limiters still closing$/);
  const denied = verdictOf(judge({ limits }, [[0, "store", 0]], {}, 2, 0), "answers")!;
  assert.match(denied.detail, /, 1 denial without a time to retry$/);
  assert.deepEqual([verdictOf(closing, "answers")!.held, denied.held], [false, false]);
});

test("a node that gets an unfairly small part is detected", () => {
  const times = (node: number, allowed: number, asked: number) => {
    return Array.from({ length: asked }, (_, index) => {
      return [node, "store", index < allowed ? 1 : 0] as const;
    });
  };
  const short = [fixedWindow({ limit: 3, window: "1s" })];
  const fairness = (first: number, second: number) => {
    return verdictOf(
      judge({ limits: short }, [...times(0, first, 999), ...times(1, second, 999)]),
      "fairness",
    );
  };
  assert.ok(fairness(300, 310)!.held);
  const unfair = fairness(600, 200)!;
  assert.equal(unfair.held, false);
  assert.match(
    unfair.detail,
    /^Jain's fairness index of the nodes is 0.800, must be at least 0.9; the nodes allowed 20/,
  );
  assert.equal(fairness(999, 999), undefined, "where all is allowed nothing is shared");
  assert.equal(fairness(20, 1), undefined, "so few units say nothing");
});
