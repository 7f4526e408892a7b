// Under "hybrid", each node allows some units on credit, and time forgives part of its debt. `maxOvershoot` bounds
// both, as docs/measurements/bounds.md states. Here callers aim at those bounds: they should get close, but never
// beyond. Unless a test says otherwise, one key on five nodes has a limit of 100 units in 10 s, and sends from second
// 10 to 50. The "ideal" is one exact limiter that gets all requests.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import {
  type ConfigurationReport,
  type FaultOptions,
  simulate,
  type TrafficOptions,
} from "tidegate-simulator";
import { test } from "vitest";

const NODES = [1, 2, 3, 4, 5];
const OTHER_NODES = NODES.slice(1);
/** Under each limit, a node gives a credit of 10 units, and forgives one a second. */
const OVERSHOOT = 0.5;
const BUCKET = tokenBucket({ capacity: 100, refill: "10/s" });
const FIXED = fixedWindow({ limit: 100, window: "10s" });
const SLIDING = slidingWindow({ limit: 100, window: "10s" });

interface Load {
  readonly rate: number;
  readonly fromS?: number;
  readonly untilS?: number;
  readonly cost?: number;
}

/** Sends `rate` requests a second to each of some nodes. */
function streams(
  nodes: number[],
  { rate, fromS = 10, untilS = 50, cost = 1 }: Load,
): TrafficOptions[] {
  return nodes.map((node) => ({
    rate,
    cost,
    weights: NODES.map((other) => Number(other === node)),
    arrivals: "constant",
    keys: { count: 1 },
    from: Math.round(1_000 * fromS),
    until: Math.round(1_000 * untilS),
  }));
}

/** Asserts the simulator's own checks, which hold each instant against the bound. */
function assertChecksHold({ verdicts }: ConfigurationReport): void {
  const broken = verdicts.filter(({ held }) => !held);
  assert.deepEqual(broken, []);
}

async function runOnFive(limit: Limit, traffic: TrafficOptions[][], faults: FaultOptions[] = []) {
  const report = await simulate({
    name: "aimed",
    duration: "50s",
    nodes: { count: NODES.length },
    traffic: traffic.flat(),
    faults,
    configurations: {
      hybrid: { limits: [limit], coordination: "hybrid", maxOvershoot: OVERSHOOT },
    },
  });
  const result = report.configurations[0]!;
  assertChecksHold(result);
  return result;
}

/** Drains the store through one node, takes the forgiven units of the others, and at last their whole credit. */
function aimAtBound({ untilS, cost }: { untilS: number; cost: number }): TrafficOptions[][] {
  return [
    streams([1], { rate: 100, untilS, cost }),
    streams(OTHER_NODES, { rate: 1 / cost, untilS, cost }),
    streams(OTHER_NODES, { rate: 400, fromS: untilS - 0.05, untilS, cost }),
  ];
}

for (const cost of [1, 2]) {
  // Requests begin at second 10, so until second 50 a limit gives out 400 units at its rate.
  for (const { limit, untilS, bound } of [
    { limit: BUCKET, untilS: 50, bound: (1 + OVERSHOOT) * (100 + 10 * 40) },
    // Within a single window, the credit and the forgiven units each add the overshoot.
    { limit: FIXED, untilS: 20, bound: (1 + 2 * OVERSHOOT) * 100 },
    { limit: SLIDING, untilS: 20, bound: (1 + 2 * OVERSHOOT) * 100 },
    { limit: FIXED, untilS: 50, bound: (1 + OVERSHOOT) * 400 + OVERSHOOT * 100 },
  ]) {
    test(`a caller gets close to the bound: ${limit.algorithm}, ${untilS - 10} s, cost ${cost}`, async () => {
      const { allowedUnits } = await runOnFive(limit, aimAtBound({ untilS: untilS - 0.01, cost }));
      assert.ok(
        allowedUnits > 0.85 * bound && allowedUnits <= bound,
        `${allowedUnits} of ${bound}`,
      );
    });
  }
}

for (const limit of [BUCKET, FIXED, SLIDING]) {
  test(`a node forgives only its share of the rate, in units: ${limit.algorithm}`, async () => {
    for (const { rate, cost } of [
      { rate: 4, cost: 1 },
      { rate: 1, cost: 4 },
    ]) {
      const flood = streams([1], { rate: 100 });
      const { allowedUnits, idealUnits } = await runOnFive(limit, [
        flood,
        streams(OTHER_NODES, { rate, cost }),
      ]);
      assert.ok(allowedUnits <= idealUnits + OVERSHOOT * (100 + 400), `${allowedUnits}`);
    }
  });
}

// In a fixed window, a flood is denied for so long that time forgives its debt.
for (const limit of [BUCKET, SLIDING]) {
  test(`a flood on all nodes stays near the limit plus one credit on each: ${limit.algorithm}`, async () => {
    const { allowedUnits, idealUnits } = await runOnFive(limit, [streams(NODES, { rate: 30 })]);
    const share = (allowedUnits - OVERSHOOT * 100) / idealUnits;
    assert.ok(share > 0.9 && share <= 1.05, `${allowedUnits} of ${idealUnits}`);
  });
}

const MIN_CREDIT = { coordination: "hybrid", maxOvershoot: 0.25, minCredit: 5 } as const;

/** One key on twenty nodes, whose credit adds up to the whole limit. */
async function runOnTwenty(limit: Limit, traffic: TrafficOptions, duration: string) {
  const { configurations } = await simulate({
    name: "twenty nodes",
    duration,
    nodes: { count: 20 },
    traffic: [{ ...traffic, keys: { count: 1 }, from: "10s" }],
    configurations: { hybrid: { limits: [limit], ...MIN_CREDIT } },
  });
  const result = configurations[0]!;
  assertChecksHold(result);
  return result;
}

for (const limit of [BUCKET, FIXED, SLIDING]) {
  test(`minCredit raises the burst, and not the lasting rate: ${limit.algorithm}`, async () => {
    // The limit of 100, and a credit of 5 on each of the twenty nodes.
    const burst = await runOnTwenty(limit, { rate: 10_000, until: 10_050 }, "11s");
    assert.ok(burst.allowedUnits > 180 && burst.allowedUnits <= 200, `${burst.allowedUnits}`);

    const { allowedUnits, idealUnits } = await runOnTwenty(limit, { rate: 40 }, "90s");
    assert.ok(
      allowedUnits >= idealUnits && allowedUnits <= 1.25 * idealUnits + 100,
      `${allowedUnits} of ${idealUnits}`,
    );
  });
}

test("with minCredit, a flood on one of many nodes still gets its limit", async () => {
  const weights = Array.from({ length: 20 }, (_, node) => Number(node === 0));

  const { allowedUnits, idealUnits } = await runOnTwenty(SLIDING, { rate: 20, weights }, "90s");
  assert.ok(allowedUnits > 0.9 * idealUnits, `${allowedUnits} of ${idealUnits}`);
});

test("a payment without an answer frees no credit", async () => {
  // The first burst goes on credit, and the store refuses its payment. Both bursts together must get only about the 100
  // units of the bucket, and one credit of 5 × 10.
  const slow = tokenBucket({ capacity: 100, refill: "100/m" });
  const traffic = [
    streams(NODES, { rate: 1_000, fromS: 30, untilS: 30.005 }),
    streams(NODES, { rate: 1_000, fromS: 35, untilS: 35.05 }),
  ];
  const fault: FaultOptions = { fault: "store-refuses", at: 30_050, for: 100 };
  const { allowedUnits } = await runOnFive(slow, traffic, [fault]);

  assert.ok(allowedUnits >= 145 && allowedUnits <= 155, `${allowedUnits}`);
});

test("a restart adds no more than the new credit", async () => {
  const restart: FaultOptions = { fault: "restart", at: "25s", nodes: OTHER_NODES };
  const { allowedUnits } = await runOnFive(BUCKET, aimAtBound({ untilS: 50, cost: 1 }), [restart]);

  // The bucket gives out 100 + 400 units, and each of the four restarted nodes has a new credit of 10.
  assert.ok(allowedUnits > 1.3 * 500 && allowedUnits <= 1.5 * 500 + 4 * 10, `${allowedUnits}`);
});

for (const limit of [
  tokenBucket({ capacity: 100, refill: "50/m" }),
  fixedWindow({ limit: 100, window: "2m" }),
  slidingWindow({ limit: 100, window: "2m" }),
]) {
  test(`the base credit keeps the bounds of a long limit: ${limit.algorithm}`, async () => {
    // One node exhausts the key. The others have warmed up, get it only as fast as time forgives, and at last a burst.
    const report = await simulate({
      name: "long",
      duration: "10m",
      nodes: { count: NODES.length },
      traffic: [
        ...streams([1], { rate: 3, fromS: 120, untilS: 600 }),
        ...streams(OTHER_NODES, { rate: 5 / 120, fromS: 120, untilS: 600 }),
        ...streams(OTHER_NODES, { rate: 20, fromS: 598, untilS: 599 }),
      ],
      configurations: { hybrid: { limits: [limit], coordination: "hybrid" } },
    });

    const result = report.configurations[0]!;
    assertChecksHold(result);

    const { allowedUnits, idealUnits } = result;
    const ratio = allowedUnits / idealUnits;
    assert.ok(ratio > 1.1 && ratio <= 1.25, `${allowedUnits} of ${idealUnits}`);
  });
}
