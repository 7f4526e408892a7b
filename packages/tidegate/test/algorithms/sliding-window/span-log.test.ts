// Compares the ring of a log with a plain list of spans.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { SpanLog } from "../../../src/algorithms/sliding-window/span-log.ts";

const listOf = (log: SpanLog) => Array.from({ length: log.size }, (_, index) => log.at(index));

const edits = fc.array(
  fc.record({
    kind: fc.constantFrom("append", "append", "insert", "drop", "remove"),
    position: fc.nat(),
    units: fc.integer({ min: 1, max: 100 }),
  }),
  { maxLength: 200, size: "max" },
);

test("a log has the spans of a plain list, in a ring of three or one that is at least half full", async () => {
  const property = fc.property(edits, (steps) => {
    const log = new SpanLog();
    const list: ReturnType<typeof listOf> = [];

    for (const [time, { kind, position, units }] of steps.entries()) {
      if (kind === "append" || kind === "insert") {
        const index = kind === "append" ? list.length : position % (list.length + 1);
        const span = { first: time, last: time + 1, units, steps: 1 };
        log.insert(index, span);
        list.splice(index, 0, span);
      } else if (list.length > 0) {
        const index = kind === "drop" ? 0 : position % list.length;
        log.remove(index);
        list.splice(index, 1);
      }

      assert.deepEqual(listOf(log), list);
      assert.equal(
        log.units,
        list.reduce((sum, span) => sum + span.units, 0),
      );
      assert.ok(log.capacity <= Math.max(2 * list.length, 3));
    }
  });
  await fc.assert(property, { numRuns: sized(200, 30) });
});

test("a ring grows only four times until it holds the 21 spans of a busy key", () => {
  const log = new SpanLog();
  const capacities = new Set<number>();
  for (let time = 0; time < 21; time += 1) {
    log.insert(log.size, { first: time, last: time, units: 1, steps: 1 });
    capacities.add(log.capacity);
  }
  assert.deepEqual([...capacities], [3, 6, 11, 16, 21]);
});

test("a view that loses its oldest spans, and a copy that changes, leave the log as it is", () => {
  const log = new SpanLog();
  for (let time = 0; time < 8; time += 1) {
    log.insert(log.size, { first: time, last: time, units: 1, steps: 1 });
    if (log.size > 5) log.remove(0);
  }
  const before = listOf(log);

  const view = log.view();
  while (view.size > 0) view.remove(0);
  log.copy().join(4, 9, 3);

  assert.deepEqual(listOf(log), before);
});
