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

interface Case {
  readonly name: string;
  readonly nodes: number;
  readonly limits: Limit[];
  /** Their times count from `START_MS`. */
  readonly streams: TrafficOptions[];
  /** The most updates of the key in the store, for each request. */
  readonly maxUpdates?: number;
}

const CASES: Case[] = [
  // The credit of five units runs out before it is due, so the sixth request goes to the store with the payment.
  {
    name: "a burst of 100 at 2,000/s",
    nodes: 5,
    limits: [bucket(100, 2_000)],
    streams: [{ rate: 1_600 }],
    maxUpdates: 2 / 6,
  },
  { name: "a burst of 10 at 100/s", nodes: 3, limits: [bucket(10, 100)], streams: [{ rate: 80 }] },
  { name: "20 nodes", nodes: 20, limits: [bucket(25, 500)], streams: [{ rate: 400 }] },
  {
    name: "a caller on one node",
    nodes: 5,
    limits: [bucket(3, 500)],
    streams: [{ rate: 400, spread: "by-key" }],
  },
  {
    name: "a caller slightly over its limit",
    nodes: 5,
    limits: [bucket(10, 100)],
    streams: [{ rate: 130 }],
  },
  {
    name: "a flood",
    nodes: 3,
    limits: [bucket(50, 500)],
    streams: [{ rate: 3_000 }],
    maxUpdates: 0.1,
  },
  {
    name: "large costs",
    nodes: 5,
    limits: [bucket(100, 2_000)],
    streams: [{ rate: 80, cost: 20 }],
  },
  {
    name: "large costs among small ones",
    nodes: 5,
    limits: [fixed(500)],
    streams: [{ rate: 200 }, { rate: 2, cost: 100, arrivals: "constant", from: 100 }],
  },
  {
    name: "two units",
    nodes: 5,
    limits: [bucket(100, 2_000, "tokens"), bucket(900, 900)],
    streams: [{ rate: 400, cost: { tokens: 4 } }],
  },
  {
    name: "bursts",
    nodes: 5,
    limits: [bucket(500, 500)],
    streams: [{ burst: { every: "1300ms", requests: 400 } }],
  },
  {
    name: "a page over all nodes, and then a large cost",
    nodes: 40,
    limits: [fixed(1_000, "1m")],
    streams: [
      { rate: 3_000, until: 100, arrivals: "constant", spread: "round-robin" },
      { from: 120, burst: { every: "1m", requests: 1 }, cost: 190 },
    ],
  },
  {
    name: "a short fixed window",
    nodes: 5,
    limits: [fixed(50, "100ms")],
    streams: [{ rate: 400 }],
  },
  {
    name: "a nearly full sliding window",
    nodes: 5,
    limits: [sliding(100)],
    streams: [{ rate: 95 }],
  },
  {
    name: "a large bucket that fills quickly",
    nodes: 2,
    limits: [bucket(50_000, 1e6)],
    streams: [{ rate: 1_000 }],
    maxUpdates: 0.015,
  },
  {
    name: "a large window",
    nodes: 2,
    limits: [sliding(1e6)],
    streams: [{ rate: 1_000 }],
    maxUpdates: 0.015,
  },
];

for (const [index, { name, nodes, limits, streams, maxUpdates }] of CASES.entries()) {
  test(`hybrid allows 98 % of central: ${name}`, { tags: index > 1 ? "long" : [] }, async () => {
    const { configurations } = await simulate({
      name,
      duration: START_MS + 3_000,
      nodes: { count: nodes },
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
