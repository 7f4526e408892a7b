// In a picture of steps, "x" is a step that a node has written, and "." an empty one.

import assert from "node:assert/strict";
import { test } from "vitest";
import { EMPTY } from "../../../../control/src/history/step.ts";
import { findLost, findUnrecorded } from "../../../src/node/history/unrecorded.ts";

const LIFETIME = { kind: "node", node: "a", atMs: 0, seenMs: 0, isOver: false } as const;

test.for([
  { name: "an empty minute", stepSeconds: 60, picture: "x.x", periods: [[60, 120]] },
  { name: "an idle node", stepSeconds: 10, picture: "x.....x......x", periods: [] },
  { name: "a longer silence", stepSeconds: 10, picture: "x.........xxx", periods: [[10, 100]] },
  { name: "a minute that may still be written", stepSeconds: 60, picture: "xx.", periods: [] },
  { name: "a silence up to now", stepSeconds: 60, picture: "x..", periods: [[60, 180]] },
])("unrecorded periods: $name", ({ stepSeconds, picture, periods }) => {
  const steps = Array.from(picture, (mark) => ({
    ...EMPTY,
    spans: mark === "x" ? [LIFETIME] : [],
  }));
  const stepMs = 1_000 * stepSeconds;

  const found = findUnrecorded(steps, { firstMs: 0, stepMs, nowMs: steps.length * stepMs });

  const inSeconds = found.map(({ from, to }) => [from, to].map((at) => Date.parse(at) / 1_000));
  assert.deepEqual(inSeconds, periods);
});

/** The times are in seconds. */
function span(kind: "node" | "outage", node: string, from: number, seen: number, isOver = false) {
  return { kind, node, atMs: 1_000 * from, seenMs: 1_000 * seen, isOver };
}

/** It last wrote after 100 seconds. */
const CRASHED = span("node", "a", 0, 100);
const RUNNING = span("node", "b", 0, 990);

test.for([
  { name: "a proper stop", spans: [{ ...CRASHED, isOver: true }, RUNNING], periods: [] },
  {
    name: "a crash, until its next write was due",
    spans: [CRASHED, RUNNING],
    periods: [[100, 170]],
  },
  {
    name: "a crash, until the restart",
    spans: [CRASHED, RUNNING, span("node", "a", 127, 990)],
    periods: [[100, 127]],
  },
  {
    name: "a stop in an outage, until that ends",
    spans: [CRASHED, RUNNING, span("outage", "b", 105, 400, true)],
    periods: [[100, 400]],
  },
  {
    name: "the only node, until another starts",
    spans: [CRASHED, span("node", "c", 500, 990)],
    periods: [[100, 500]],
  },
  {
    name: "a crash long before an outage",
    spans: [CRASHED, RUNNING, span("outage", "b", 300, 400, true)],
    periods: [[100, 170]],
  },
])("lost periods: $name", ({ spans, periods }) => {
  const lost = findLost(spans, { fromMs: 0, toMs: 1_000_000 }, 1_000_000);

  assert.deepEqual(
    lost.map(({ fromMs, toMs }) => [fromMs / 1_000, toMs / 1_000]),
    periods,
  );
});
