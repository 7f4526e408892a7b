// Callers who aim at the bound of `maxOvershoot`. They flood one node, and take the shares of the others without ever
// letting them run out, so that the store counts none of those units.

import assert from "node:assert/strict";
import { test } from "node:test";
import { tokenBucket } from "tidegate";
import { type FaultOptions, simulate, type TrafficOptions } from "tidegate-simulator";

const NODES = [1, 2, 3, 4, 5];
/** Each share has 10 units, and regains one a second. */
const hybrid = {
  limits: [tokenBucket({ capacity: 100, refill: "10/s" })],
  coordination: "hybrid",
  maxOvershoot: 0.5,
} as const;

function stream(node: number, rate: number, fromS: number, untilS: number): TrafficOptions {
  const weights = NODES.map((other) => Number(other === node));
  return {
    rate,
    weights,
    arrivals: "constant",
    keys: { count: 1 },
    from: `${fromS}s`,
    until: `${untilS}s`,
  };
}

async function allowedUnits(
  aimed: (node: number) => TrafficOptions[],
  faults: FaultOptions[] = [],
) {
  const traffic = [stream(1, 100, 5, 45), ...NODES.slice(1).flatMap(aimed)];
  const report = await simulate({
    name: "aimed",
    duration: "45s",
    nodes: { count: 5 },
    traffic,
    faults,
    configurations: { hybrid },
  });
  const { verdicts, allowedUnits } = report.configurations[0]!;
  assert.deepEqual(
    verdicts.filter(({ held }) => !held),
    [],
  );
  return allowedUnits;
}

const LIMIT = 100 + 10 * 40;

test("a caller who aims at the shares gets nearly all of them, and no more", async () => {
  const units = await allowedUnits((node) => [stream(node, 1.2, 5, 45)]);
  assert.ok(units > 1.35 * LIMIT && units <= 1.5 * LIMIT, `${units}`);
});

test("a restart adds no more than the new share", async () => {
  const restart: FaultOptions = { fault: "restart", at: "20s", nodes: NODES.slice(1) };
  const units = await allowedUnits(
    (node) => [stream(node, 1.55, 5, 20), stream(node, 1.4, 24, 45)],
    [restart],
  );
  assert.ok(units > 1.4 * LIMIT && units <= 1.5 * LIMIT + 4 * 10, `${units}`);
});

test("a flood on all nodes stays near the limit itself", async () => {
  const units = await allowedUnits((node) => [stream(node, 30, 5, 45)]);
  assert.ok(units <= 1.02 * LIMIT, `${units}`);
});
