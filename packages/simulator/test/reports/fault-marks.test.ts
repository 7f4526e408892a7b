// The name of each fault stands at its time in a chart, on one of a few lines. A name that finds no room has no line.

import assert from "node:assert/strict";
import { test } from "vitest";
import { linesOf, placeNames } from "../../src/reports/fault-marks.ts";

const DURATION_MS = 10_000;
const LEFT = 60;
const RIGHT = 960;
const AXIS = {
  left: LEFT,
  right: RIGHT,
  x: (ms: number) => LEFT + ms * ((RIGHT - LEFT) / DURATION_MS),
};
const CHARACTER_WIDTH = 7;
const MAX_LINES = 6;

/** More faults than the chart has room for: 30 near its start, 10 at its very end, and one with a long name. */
function createCrowd() {
  const partitions = Array.from({ length: 40 }, (_, index) => {
    const fromMs = index < 30 ? 100 * index : DURATION_MS - 100 + index;
    return { fault: "partition", fromMs, untilMs: DURATION_MS, nodes: [1, 3, 5, 7, index + 9] };
  });
  const manyNodes = Array.from({ length: 100 }, (_, index) => 2 * index);
  return [...partitions, { fault: "crash", fromMs: 0, untilMs: 1, nodes: manyNodes }];
}

const CROWD = createCrowd();

const rightEndOf = (name: { x: number; words: string }) =>
  name.x + CHARACTER_WIDTH * name.words.length;

test("a single name takes the first line", () => {
  const [name] = placeNames(CROWD.slice(0, 1), AXIS);
  assert.equal(name!.line, 0);
});

test("too many names fill all lines, and the rest are not shown", () => {
  const names = placeNames(CROWD, AXIS);
  const shown = names.filter(({ line }) => line !== undefined);

  assert.equal(names.length, CROWD.length);
  assert.equal(linesOf(names), MAX_LINES);
  assert.ok(shown.length > 10 && shown.length < CROWD.length);
});

test("each name stays within the chart", () => {
  for (const name of placeNames(CROWD, AXIS)) {
    assert.ok(name.x >= LEFT && rightEndOf(name) <= RIGHT, name.words);
  }
});

test("names on one line do not overlap", () => {
  const shown = placeNames(CROWD, AXIS).filter(({ line }) => line !== undefined);

  for (const name of shown) {
    const following = shown.filter(
      (other) => other !== name && other.line === name.line && other.x >= name.x,
    );
    for (const { x } of following)
      assert.ok(x > rightEndOf(name), `${name.words} at ${name.x}, ${x}`);
  }
});
