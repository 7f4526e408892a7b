// At the end of a simulation, each check gives a verdict on one promise: "bound" (no key exceeds its limits), "answers"
// (each request gets a proper one), "memory" (gossip frees its keys) and "fairness" (between nodes). These tests run no
// simulation. They make up the answers of two nodes, so that a promise is just kept, or just broken.

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import type { GossipStatus } from "../../../tidegate/src/ports/telemetry.ts";
import type { SimulatedNode } from "../../src/world/simulated-node.ts";
import { IDEAL_UNITS, judge, verdictOf } from "./made-up-answers.ts";

/** A limit without a name is called "simulated" in a verdict. */
const limits = [fixedWindow({ limit: 3, window: "1m" })];

test("central: what the failure policy allows is reported, but does not break the bound", () => {
  const atLimit = judge({ limits }, [
    { node: 0, source: "store", cost: 2 },
    { node: 1, source: "store", cost: 1 },
    { node: 1, source: "fail-open", cost: 9 },
  ]);
  assert.deepEqual(verdictOf(atLimit, "bound"), {
    check: "bound",
    held: true,
    detail:
      "1 key within the limits on all nodes together; the failure policy allowed 9 units more",
  });
});

test("central: one unit beyond the limit breaks the bound", () => {
  const beyondLimit = judge({ limits }, [
    { node: 0, source: "store", cost: 2 },
    { node: 1, source: "store", cost: 2 },
  ]);
  assert.deepEqual(verdictOf(beyondLimit, "bound"), {
    check: "bound",
    held: false,
    detail: '"a" was allowed 1 unit beyond limit simulated on all nodes together',
    atMs: 5,
  });
});

test("local: each node has the whole limits", () => {
  const local = { limits, coordination: "local" } as const;

  const atLimit = judge(local, [
    { node: 0, source: "local", cost: 3 },
    { node: 1, source: "local", cost: 3 },
  ]);
  const beyondLimit = judge(local, [{ node: 0, source: "local", cost: 4 }]);

  assert.ok(verdictOf(atLimit, "bound")!.held);
  assert.ok(!verdictOf(beyondLimit, "bound")!.held);
});

test("local: a single node must match the ideal", () => {
  const local = { limits, coordination: "local" } as const;
  const alone = (cost: number) =>
    verdictOf(judge(local, [{ node: 0, source: "local", cost }], { count: 1 }), "bound");

  assert.ok(alone(IDEAL_UNITS)!.held);
  assert.deepEqual(alone(IDEAL_UNITS - 1), {
    check: "bound",
    held: false,
    detail: "one node alone allowed 2 units, the ideal 3 units",
  });
});

const BUCKET_OF_100 = tokenBucket({ capacity: 100, refill: "10/s" });

// On credit, a bucket may allow a quarter more, and a single window half more. All other cases are exact.
for (const { name, limit, source, max } of [
  { name: "a bucket", limit: BUCKET_OF_100, source: "credit", max: 125 },
  {
    name: "a window",
    limit: fixedWindow({ limit: 100, window: "1s" }),
    source: "credit",
    max: 150,
  },
  { name: "the store", limit: BUCKET_OF_100, source: "store", max: 100 },
  {
    name: "a calendar window",
    limit: calendarWindow({ limit: 100, per: "day" }),
    source: "credit",
    max: 100,
  },
  {
    name: "a sliding log",
    limit: slidingLog({ limit: 100, window: "1s" }),
    source: "credit",
    max: 100,
  },
  {
    name: "a limit too small for credit",
    limit: fixedWindow({ limit: 7, window: "1s" }),
    source: "credit",
    max: 7,
  },
] as const) {
  test(`hybrid: ${name} allows ${max} units, and not one more`, () => {
    const hybrid = { limits: [limit], coordination: "hybrid" } as const;
    const holds = (cost: number) =>
      verdictOf(judge(hybrid, [{ node: 0, source, cost }]), "bound")!.held;

    assert.equal(holds(max), true);
    assert.equal(holds(max + 1), false);
  });
}

const gossip = { limits, coordination: "gossip", gossip: { interval: "1s" } } as const;

test("gossip: each node may allow the limit before it has the counts of its peer, and no more", () => {
  const bound = (units: number) => {
    const answers = [
      { node: 0, source: "local", cost: 3 },
      { node: 1, source: "local", cost: units },
    ] as const;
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
});

test("gossip: keys that the nodes still store at the end are detected", () => {
  const status = { keys: 1 } as GossipStatus;
  const kept = verdictOf(judge(gossip, [], { nodeOptions: { gossip: () => status } }), "memory")!;
  assert.equal(kept.held, false);
  assert.match(kept.detail, /^nodes store 2 keys, \d+ s after the last request$/);
});

test("large numbers of keys have a thousands separator", () => {
  const status = { keys: 6_400 } as GossipStatus;
  const kept = verdictOf(judge(gossip, [], { nodeOptions: { gossip: () => status } }), "memory")!;
  assert.match(kept.detail, /^nodes store 12,800 keys, /);
});

test("an unanswered request is detected", () => {
  const verdicts = judge({ limits }, [], { nodeOptions: { pending: 1 } as Partial<SimulatedNode> });

  assert.deepEqual(verdictOf(verdicts, "answers"), {
    check: "answers",
    held: false,
    detail: "2 requests without an answer at the end",
  });
});

test("a limiter that does not close is detected", () => {
  const verdicts = judge({ limits }, [], { nodeOptions: { closing: 1 } as Partial<SimulatedNode> });

  const { held, detail } = verdictOf(verdicts, "answers")!;
  assert.equal(held, false);
  assert.match(detail, /, 2 limiters still closing$/);
});

test("a denial without a time to retry is detected", () => {
  const verdicts = judge({ limits }, [{ node: 0, source: "store", cost: 1, isDenied: true }], {
    retryAfterMs: 0,
  });

  const { held, detail } = verdictOf(verdicts, "answers")!;
  assert.equal(held, false);
  assert.match(detail, /, 1 denial without a time to retry$/);
});

test("a node that gets an unfairly small part is detected", () => {
  /** Each node gets 999 requests, and allows only the first ones. */
  const answersOf = (node: number, allowed: number) => {
    return Array.from({ length: 999 }, (_, index) => {
      return { node, source: "store", cost: 1, isDenied: index >= allowed } as const;
    });
  };
  const short = [fixedWindow({ limit: 3, window: "1s" })];
  const fairness = (allowedOnFirst: number, allowedOnSecond: number) => {
    return verdictOf(
      judge({ limits: short }, [...answersOf(0, allowedOnFirst), ...answersOf(1, allowedOnSecond)]),
      "fairness",
    );
  };

  assert.ok(fairness(300, 310)!.held);

  // Jain's index is (600 + 200)² ÷ (2 × (600² + 200²)) = 0.8.
  const unfair = fairness(600, 200)!;
  assert.equal(unfair.held, false);
  assert.match(
    unfair.detail,
    /^Jain's fairness index of the nodes is 0.800, must be at least 0.9; the nodes allowed 20/,
  );

  assert.equal(fairness(999, 999), undefined, "where all is allowed nothing is shared");
  assert.equal(fairness(20, 1), undefined, "so few units say nothing");
});
