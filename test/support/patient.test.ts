import assert from "node:assert/strict";
import { test } from "node:test";
import { manualClock } from "tidegate";
import { systemTimer } from "../../packages/tidegate/src/runtime/system.ts";
import { Deadline } from "../../packages/tidegate/src/stores/guarded/deadline.ts";
import { extendDeadlines } from "./patient.ts";

test("an extended deadline of 1 s lasts 30 s", (t) => {
  let totalMs = 0;
  t.mock.method(systemTimer, "after", (delayMs: number, work: () => void) => {
    totalMs += delayMs;
    work();
    return () => {};
  });
  t.after(extendDeadlines());
  const turns: (() => void)[] = [];
  const scheduler = { afterTurn: (work: () => void) => void turns.push(work) };
  const timing = { clock: manualClock(), timer: systemTimer, scheduler, store: {} };
  new Deadline(1_000, timing).add({ giveUp() {} });
  turns[0]!();
  assert.equal(totalMs, 30_000);
});
