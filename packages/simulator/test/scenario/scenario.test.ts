// All problems of a scenario are reported at once, each with its field, its value and the remedy.

import assert from "node:assert/strict";
import { concurrency, leakyBucket, tokenBucket } from "tidegate";
import { type Scenario, simulate, validateScenario } from "tidegate-simulator";
import { test } from "vitest";

const limits = [tokenBucket({ capacity: 50, refill: "50/s" })];
const right: Scenario = {
  name: "right",
  duration: "10s",
  nodes: { count: 3 },
  traffic: [{ rate: 100, keys: ["a"] }],
  configurations: { central: { limits } },
};

/** A change to the valid scenario, and the one problem that it causes. */
type WrongCase = readonly [change: Record<string, unknown>, field: string, message: RegExp];

const wrong: readonly WrongCase[] = [
  [{ name: 1 }, "name", /^name must be a name of 1 to 120 characters, got 1$/],
  [{ duration: "long" }, "duration", /^duration must be a duration such as/],
  [{ duration: "2d" }, "duration", /^duration must be a duration of at most 1d, got "2d"/],
  [{ churn: "1s" }, "churn", /^churn must be a duration from 1m to 1d, got "1s"/],
  [{ churn: "1m" }, "churn", /^churn needs the coordination "gossip", and no faults/],
  [{ seed: -1 }, "seed", /^seed must be a whole number from 0 to 4294967295, got -1$/],
  [{ sed: 1 }, "sed", /^unknown key "sed"; did you mean "seed"\?$/],
  [{ nodes: { count: 0 } }, "nodes.count", /^nodes.count must be a whole number from 1 to 200/],
  [{ nodes: 3 }, "nodes", /^nodes must be a map such as \{ count: 5 \}, got 3$/],
  [{ nodes: { regions: {} } }, "nodes.regions", /must be a map with the nodes of 1 to 16 regions/],
  [{ nodes: { regions: { eu: 0 } } }, "nodes.regions.eu", /must be a whole number from 1 to 200/],
  [{ nodes: { count: 2, regions: { eu: 3 } } }, "nodes.count", /must be left out or 3, the number/],
  [
    { nodes: { regions: { a: 150, b: 150 } } },
    "nodes.regions",
    /with at most 200 nodes in all, got 300$/,
  ],
  [{ network: { duplication: 2 } }, "network.duplication", /must be a number from 0 to 1, got 2$/],
  [
    { network: { betweenRegions: { latencyMs: -1 } } },
    "network.betweenRegions.latencyMs",
    /must be a number from 0 to 60000, got -1$/,
  ],
  [
    { network: { betweenRegions: { duplication: 1 } } },
    "network.betweenRegions.duplication",
    /^unknown key "duplication" of network.betweenRegions/,
  ],
  [{ network: { loss: 2 } }, "network.loss", /^network.loss must be a number from 0 to 1, got 2$/],
  [{ traffic: [] }, "traffic", /^traffic must be a list of 1 to 16 streams/],
  [
    { traffic: [{ keys: ["a"] }] },
    "traffic[0].rate",
    /^traffic\[0\].rate must be a number of requests per second/,
  ],
  [{ traffic: [{ rate: 1 }] }, "traffic[0].keys", /^traffic\[0\].keys must be a map such as/],
  [
    { traffic: [{ rate: 1, keys: ["a"], arrivals: "possion" }] } as never,
    "traffic[0].arrivals",
    /^traffic\[0\].arrivals must be poisson or constant, got "possion"; did you mean poisson\?$/,
  ],
  [{ traffic: [{ rate: 1, keys: [""] }] }, "traffic[0].keys[0]", /key/],
  [
    { traffic: [{ rate: 1, keys: ["a"], until: "11s" }] },
    "traffic[0].until",
    /until must be after the start of the stream and at most the scenario's duration, 10000 ms, got "11s"/,
  ],
  [
    { traffic: [{ rate: 1, keys: ["a"], weights: [1, 2] }] },
    "traffic[0].weights",
    /must be a list of 3 numbers, one for each node/,
  ],
  [
    { traffic: [{ rate: 1, keys: { count: 5, exponent: 2 } }] },
    "traffic[0].keys.exponent",
    /must be left out unless distribution is zipf/,
  ],
  [{ traffic: [{ requests: 5 }] }, "traffic[0].requests", /must be a list of requests, such as/],
  [{ traffic: [{ requests: [] }] }, "traffic[0].requests", /must have at least one request, got n/],
  [
    {
      traffic: [
        {
          requests: [
            { atMs: 0, key: "a" },
            { atMs: -1, key: "a" },
          ],
        },
      ],
    },
    "traffic[0].requests[1].atMs",
    /^traffic\[0\].requests\[1\].atMs must be milliseconds since the first request, got -1$/,
  ],
  [
    { traffic: [{ requests: [{ atMs: 0, key: "" }] }] },
    "traffic[0].requests[0].key",
    /\.key must be/,
  ],
  [
    { traffic: [{ requests: [{ atMs: 0, key: "a" }], keys: ["a"] }] },
    "traffic[0].keys",
    /must be left out if the stream replays requests, got \["a"\]$/,
  ],
  [
    { traffic: [{ requests: [{ atMs: 0, key: "a" }], start: "soon" }] },
    "traffic[0].start",
    /must be a date such as/,
  ],
  [
    { traffic: [{ rate: 1, keys: ["a"], start: "2026-01-31T12:00Z" }] },
    "traffic[0].start",
    /unless the stream replays requests, got "2026/,
  ],
  [{ configurations: {} }, "configurations", /must be a map with 1 to 8 configurations/],
  [
    { configurations: { a: { limits, coordination: "gosip" } } },
    "configurations.a.coordination",
    /must be local, central, hybrid or gossip, got "gosip"/,
  ],
  [
    { configurations: { a: { limits, gossip: { interval: "1s" } } } },
    "configurations.a.gossip",
    /must be left out unless coordination is gossip, got central/,
  ],
  [
    { configurations: { a: { limits, coordination: "gossip", gossip: { interval: "1ms" } } } },
    "configurations.a.gossip.interval",
    /^configurations.a.gossip.interval must be a duration from 10ms to 1m, got "1ms"/,
  ],
  [
    { configurations: { a: { limits, coordination: "gossip", gossip: { region: "eu" } } } },
    "configurations.a.gossip.region",
    /^unknown key "region" of configurations.a.gossip/,
  ],
  [
    { configurations: { a: { limits, coordination: "gossip", partition: "half" } } },
    "configurations.a.partition",
    /^configurations.a.partition must be full or share, got "half"/,
  ],
  [
    { configurations: { a: { limits, coordination: "gossip", timeout: "50ms" } } },
    "configurations.a.timeout",
    /must be left out for coordination "gossip", which uses no store/,
  ],
  [
    {
      nodes: { regions: { eu: 1, us: 1 } },
      configurations: { a: { limits, coordination: "gossip", regions: { eu: 1 } } },
    },
    "configurations.a.regions",
    /^configurations.a.regions must be an object with a weight for .*"us"/,
  ],
  [
    {
      nodes: { regions: { eu: 1 } },
      configurations: { a: { limits, regions: { eu: 0 } } },
    },
    "configurations.a.regions.eu",
    /^configurations.a.regions.eu must be a whole number from 1 to 1000, got 0/,
  ],
  [
    {
      nodes: { regions: { eu: 1 } },
      configurations: { a: { limits, coordination: "local", regions: { eu: 1 } } },
    },
    "configurations.a.regions",
    /must be left out for coordination "local", which gives each node the whole limit/,
  ],
  [
    { configurations: { a: { limits, minCredit: 5 } } },
    "configurations.a.minCredit",
    /must be left out: it applies to coordination "hybrid" and "gossip", not to "central"/,
  ],
  [
    { configurations: { a: { limits, timeout: "2s" } } },
    "configurations.a.timeout",
    /^configurations.a.timeout must be a duration of at most 1s, got "2s"/,
  ],
  [
    { configurations: { a: { limits: [] } } },
    "configurations.a.limits",
    /^configurations.a.limits/,
  ],
  [
    { configurations: { a: { limits: [concurrency({ limit: 5, ttl: "1m" })] } } },
    "configurations.a.limits",
    /need a backend in the scenario/,
  ],
  [
    {
      configurations: {
        a: { limits: [leakyBucket({ rate: "5/s", queue: 3 })], coordination: "gossip" },
      },
    },
    "configurations.a.limits",
    /for coordination "gossip"/,
  ],
  [
    { faults: [{ at: "1s" }] },
    "faults[0].fault",
    /^faults\[0\].fault is missing: write store-refuses/,
  ],
  [{ faults: [{ fault: "crsh" }] }, "faults[0].fault", /^faults\[0\].fault must be store-refuses/],
  [
    { faults: [{ fault: "crash", at: "10s", for: "1s" }] },
    "faults[0].at",
    /must be before the end of the scenario at 10000 ms, got "10s"/,
  ],
  [
    { faults: [{ fault: "crash", at: 0, for: "1s", nodes: [0] }] },
    "faults[0].nodes",
    /must be a list of nodes from 1 to 3/,
  ],
  [
    {
      faults: [
        { fault: "store-hangs", at: "1s", for: "2s" },
        { fault: "store-refuses", at: "2s", for: "2s" },
      ],
    },
    "faults[1]",
    /^faults\[1\] must not overlap faults\[0\], a fault of the same kind$/,
  ],
  [
    { faults: [{ fault: "store-hangs", at: 0, for: "1s", loses: "soon" }] },
    "faults[0].loses",
    /^faults\[0\].loses must be a duration such as/,
  ],
  [
    { faults: [{ fault: "store-hangs", at: 0, for: "1s", loses: "1s", forgets: true }] },
    "faults[0].loses",
    /^faults\[0\].loses must be left out if forgets is true, because all data is lost, got "1s"$/,
  ],
  [
    { faults: [{ fault: "store-freezes", at: 0, for: "1s", loses: "1s" }] },
    "faults[0].loses",
    /must be left out for store-freezes, because a frozen store loses no data, got/,
  ],
  ...[[[1], [1]], [[1]], [[1], [4]], [[1], []], ["eu", [1]], 5].map((sides) => {
    const faults = [{ fault: "partition", at: 0, for: "1s", sides }];
    const message =
      /must be a list of at least 2 sides without common nodes, each a region or a list of nodes/;
    return [{ faults }, "faults[0].sides", message] as const;
  }),
  [
    { faults: [{ fault: "partition", at: 0, for: "1s", sides: [[1], [2]], store: 3 }] },
    "faults[0].store",
    /must be a whole number from 1 to 2, got 3$/,
  ],
  [
    { faults: [{ fault: "partition", at: 0, for: "1s", sides: [[1], [2]], lost: "answers" }] },
    "faults[0].lost",
    /must be both, forward or back, got "answers"$/,
  ],
  [
    { faults: [{ fault: "partition", at: 0, for: "1s", sides: [[1], [2]], nodes: [1] }] },
    "faults[0].nodes",
    /^unknown key "nodes"/,
  ],
  [
    { faults: [{ fault: "clock-step", at: "1s", for: "1s", stepMs: 5 }] },
    "faults[0].for",
    /^unknown key "for"/,
  ],
];

for (const [change, field, message] of wrong) {
  test(`invalid: ${JSON.stringify(change).slice(0, 90)}`, async () => {
    const scenario = { ...right, ...change } as Scenario;

    const result = validateScenario(scenario);

    assert.ok("problems" in result);
    assert.deepEqual(
      result.problems.map((problem) => problem.field),
      [field],
    );
    assert.match(result.problems[0]!.message, message);
    await assert.rejects(simulate(scenario), { code: "INVALID_OPTION", field, message });
  });
}

test("all problems are reported together", () => {
  const result = validateScenario({
    ...right,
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
    ...right,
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

for (const nodes of [{ count: 0 }, { cuont: 6 }, 3, { regions: { eu: 2, us: 0 } }, {}]) {
  test(`with the invalid nodes ${JSON.stringify(nodes)}, other errors name no number of nodes`, () => {
    const result = validateScenario({
      ...right,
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
  assert.ok("checked" in validateScenario(right));
});

test("faults of one kind may overlap on different nodes, and may follow each other", () => {
  const faults = [
    { fault: "crash", at: 0, for: "1s", nodes: [1] },
    { fault: "crash", at: 0, for: "1s", nodes: [2, 3] },
    { fault: "crash", at: "1s", for: "1s" },
  ] as const;

  assert.ok("checked" in validateScenario({ ...right, faults }));
});

test("the sides of a partition are regions or lists of nodes", () => {
  const nodes = { regions: { eu: 2, us: 1 } };
  const sides = [
    { fault: "partition", at: 0, for: "2s", sides: ["eu", [3]], store: 1 },
    { fault: "partition", at: "1s", for: "2s", sides: [[1], [2]], lost: "back" },
  ] as const;

  const placed = validateScenario({ ...right, nodes, faults: sides });

  assert.ok("checked" in placed, JSON.stringify(placed));
  assert.deepEqual(placed.checked.regions, ["eu", "eu", "us"]);
  const [first] = placed.checked.faults;
  assert.deepEqual(first?.sides, [[1, 2], [3]]);
  assert.equal(first?.storeSide, 1);
  assert.equal(first?.lost, "both");
});
