// Each wrong value in a scenario causes exactly one problem, which names its field and says what is allowed.
// `validateScenario()` returns that problem, and `simulate()` rejects with it. Each case changes some fields of one
// valid scenario, which has three nodes and lasts 10 s.

import assert from "node:assert/strict";
import { concurrency, leakyBucket, tokenBucket } from "tidegate";
import { type Scenario, simulate, validateScenario } from "tidegate-simulator";
import { test } from "vitest";

const limits = [tokenBucket({ capacity: 50, refill: "50/s" })];
const VALID: Scenario = {
  name: "right",
  duration: "10s",
  nodes: { count: 3 },
  traffic: [{ rate: 100, keys: ["a"] }],
  configurations: { central: { limits } },
};

/** A change to the valid scenario, and the one problem that it causes. */
type InvalidCase = readonly [change: Record<string, unknown>, field: string, message: RegExp];

const INVALID_BASICS: readonly InvalidCase[] = [
  [{ name: 1 }, "name", /^name must be a name of 1 to 120 characters, got 1$/],
  [{ duration: "long" }, "duration", /^duration must be a duration such as/],
  [{ duration: "2d" }, "duration", /^duration must be a duration of at most 1d, got "2d"/],
  [{ churn: "1s" }, "churn", /^churn must be a duration from 1m to 1d, got "1s"/],
  [{ churn: "1m" }, "churn", /^churn needs the coordination "gossip", and no faults/],
  [{ seed: -1 }, "seed", /^seed must be a whole number from 0 to 4294967295, got -1$/],
  [{ sed: 1 }, "sed", /^unknown key "sed"; did you mean "seed"\?$/],
];

const INVALID_NODES: readonly InvalidCase[] = [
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
];

const INVALID_NETWORKS: readonly InvalidCase[] = [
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
];

const INVALID_TRAFFIC: readonly InvalidCase[] = [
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
];

const INVALID_REPLAYS: readonly InvalidCase[] = [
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
];

const INVALID_CONFIGURATIONS: readonly InvalidCase[] = [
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
];

const INVALID_SIDES = [
  [[1], [1]], // A node on both sides.
  [[1]], // Only one side.
  [[1], [4]], // An unknown node.
  [[1], []], // An empty side.
  ["eu", [1]], // An unknown region.
  5, // No list.
];

const INVALID_FAULTS: readonly InvalidCase[] = [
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
  ...INVALID_SIDES.map((sides) => {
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

for (const [change, field, message] of [
  ...INVALID_BASICS,
  ...INVALID_NODES,
  ...INVALID_NETWORKS,
  ...INVALID_TRAFFIC,
  ...INVALID_REPLAYS,
  ...INVALID_CONFIGURATIONS,
  ...INVALID_FAULTS,
]) {
  test(`invalid: ${JSON.stringify(change).slice(0, 90)}`, async () => {
    const scenario = { ...VALID, ...change } as Scenario;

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
