// `hybrid` serves a small limit as `central` does, and still saves calls on a large one and in a flood.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { simulate, type TrafficOptions } from "tidegate-simulator";
import { test } from "vitest";

const bucket = (capacity: number, perSecond: number, unit?: string) =>
  tokenBucket({ capacity, refill: `${perSecond}/s`, unit });
const fixed = (limit: number, window = "1s") => fixedWindow({ limit, window });
const sliding = (limit: number, window = "1s") => slidingWindow({ limit, window });

/** By then, nodes give credit. */
const START_MS = 4_000;

type Case = [name: string, nodes: number, Limit[], TrafficOptions[], maxUpdates?: number];

const CASES: Case[] = [
  // The credit of five units runs out before it is due, so the sixth request goes to the store with the payment.
  ["a burst of 100 at 2,000/s", 5, [bucket(100, 2_000)], [{ rate: 1_600 }], 2 / 6],
  ["a burst of 10 at 100/s", 3, [bucket(10, 100)], [{ rate: 80 }]],
  ["20 nodes", 20, [bucket(25, 500)], [{ rate: 400 }]],
  ["a caller on one node", 5, [bucket(3, 500)], [{ rate: 400, spread: "by-key" }]],
  ["a caller slightly over its limit", 5, [bucket(10, 100)], [{ rate: 130 }]],
  ["a flood", 3, [bucket(50, 500)], [{ rate: 3_000 }], 0.1],
  ["large costs", 5, [bucket(100, 2_000)], [{ rate: 80, cost: 20 }]],
  [
    "large costs among small ones",
    5,
    [fixed(500)],
    [{ rate: 200 }, { rate: 2, cost: 100, arrivals: "constant", from: 100 }],
  ],
  [
    "two units",
    5,
    [bucket(100, 2_000, "tokens"), bucket(900, 900)],
    [{ rate: 400, cost: { tokens: 4 } }],
  ],
  ["bursts", 5, [bucket(500, 500)], [{ burst: { every: "1300ms", requests: 400 } }]],
  [
    "a page over all nodes, and then a large cost",
    40,
    [fixed(1_000, "1m")],
    [
      { rate: 3_000, until: 100, arrivals: "constant", spread: "round-robin" },
      { from: 120, burst: { every: "1m", requests: 1 }, cost: 190 },
    ],
  ],
  ["a short fixed window", 5, [fixed(50, "100ms")], [{ rate: 400 }]],
  ["a nearly full sliding window", 5, [sliding(100)], [{ rate: 95 }]],
  ["a large bucket that fills quickly", 2, [bucket(50_000, 1e6)], [{ rate: 1_000 }], 0.015],
  ["a large window", 2, [sliding(1e6)], [{ rate: 1_000 }], 0.015],
];

for (const [index, [name, count, limits, streams, maxUpdates]] of CASES.entries()) {
  test(`hybrid allows 98 % of central: ${name}`, { tags: index > 1 ? "long" : [] }, async () => {
    const { configurations } = await simulate({
      name,
      duration: START_MS + 3_000,
      nodes: { count },
      traffic: streams.map((stream) => ({
        ...stream,
        keys: ["k"],
        from: START_MS + Number(stream.from ?? 0),
        until: START_MS + Number(stream.until ?? 3_000),
      })),
      configurations: { central: { limits }, hybrid: { limits, coordination: "hybrid" } },
    });
    const { allowedUnits, keyUpdates, requests, verdicts } = configurations[1]!;
    const share = allowedUnits / configurations[0]!.allowedUnits;
    assert.ok(share >= 0.98, `${share} of central`);
    for (const { check, held, detail } of verdicts) assert.ok(held, `${check}: ${detail}`);
    if (maxUpdates) assert.ok(keyUpdates <= maxUpdates * requests, `${keyUpdates} updates`);
  });
}
