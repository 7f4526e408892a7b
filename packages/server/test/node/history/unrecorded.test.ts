// In a picture of steps, "x" is a step that a node has written, and "." an empty one.

import assert from "node:assert/strict";
import { test } from "vitest";
import { EMPTY } from "../../../../control/src/history/step.ts";
import { findUnrecorded } from "../../../src/node/history/unrecorded.ts";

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
