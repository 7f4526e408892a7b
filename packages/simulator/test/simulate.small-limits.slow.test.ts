// `hybrid` serves a small limit as `central` does, and still saves calls on a large one and in a flood.
//
// A hybrid node decides from "credit": units that it may allow before it tells the store. Credit must not cause denials
// that `central` would not make. Each case sends the same three seconds of requests for one key to both coordinations,
// and compares the units that they allow. A `rate` counts the requests a second of all nodes together.
// @module-tag release

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { simulate, type TrafficOptions } from "tidegate-simulator";
import { test } from "vitest";

const bucket = (capacity: number, perSecond: number, unit?: string) =>
  tokenBucket({ capacity, refill: `${perSecond}/s`, unit });
const fixed = (limit: number, window = "1s") => fixedWindow({ limit, window });
const sliding = (limit: number, window = "1s") => slidingWindow({ limit, window });

/** New nodes give no credit until they know their number, so the traffic starts after that. */
const START_MS = 4_000;
const TRAFFIC_MS = 3_000;
/** So many cases at the start of the table run in the quick suite. */
const QUICK_CASES = 2;

interface Case {
  readonly name: string;
  readonly nodes: number;
  readonly limits: Limit[];
  /** Their times count from `START_MS`. */
  readonly streams: TrafficOptions[];
  /** The most updates of the key in the store, for each request. */
  readonly maxUpdatesPerRequest?: number;
}

const CASES: Case[] = [
  // Buckets that are small for their rate
  // The credit of five units runs out before it is due, so the sixth request goes to the store with the payment.
  {
    name: "a burst of 100 at 2,000/s",
    nodes: 5,
    limits: [bucket(100, 2_000)],
    streams: [{ rate: 1_600 }],
    maxUpdatesPerRequest: 2 / 6,
  },
  { name: "a burst of 10 at 100/s", nodes: 3, limits: [bucket(10, 100)], streams: [{ rate: 80 }] },
  { name: "20 nodes", nodes: 20, limits: [bucket(25, 500)], streams: [{ rate: 400 }] },
  {
    name: "a caller on one node",
    nodes: 5,
    limits: [bucket(3, 500)],
    streams: [{ rate: 400, spread: "by-key" }],
  },

  // Loads above the limit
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
    maxUpdatesPerRequest: 0.1,
  },

  // Uneven costs and arrivals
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

  // Small windows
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

  // Large limits, where credit saves nearly all updates
  {
    name: "a large bucket that fills quickly",
    nodes: 2,
    limits: [bucket(50_000, 1e6)],
    streams: [{ rate: 1_000 }],
    maxUpdatesPerRequest: 0.015,
  },
  {
    name: "a large window",
    nodes: 2,
    limits: [sliding(1e6)],
    streams: [{ rate: 1_000 }],
    maxUpdatesPerRequest: 0.015,
  },
];

for (const [index, { name, nodes, limits, streams, maxUpdatesPerRequest }] of CASES.entries()) {
  test(`hybrid allows 98 % of central: ${name}`, {
    tags: index >= QUICK_CASES ? "release" : [],
  }, async () => {
    const { configurations } = await simulate({
      name,
      duration: START_MS + TRAFFIC_MS,
      nodes: { count: nodes },
      traffic: streams.map((stream) => ({
        ...stream,
        keys: ["k"],
        from: START_MS + Number(stream.from ?? 0),
        until: START_MS + Number(stream.until ?? TRAFFIC_MS),
      })),
      configurations: { central: { limits }, hybrid: { limits, coordination: "hybrid" } },
    });

    const [central, hybrid] = configurations;
    const { allowedUnits, keyUpdates, requests, verdicts } = hybrid!;
    const share = allowedUnits / central!.allowedUnits;
    assert.ok(share >= 0.98, `${share} of central`);
    for (const { check, held, detail } of verdicts) assert.ok(held, `${check}: ${detail}`);
    if (maxUpdatesPerRequest)
      assert.ok(keyUpdates <= maxUpdatesPerRequest * requests, `${keyUpdates} updates`);
  });
}
