// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { manualClock } from "tidegate";
import { test, vi } from "vitest";
import { Timeout } from "../../packages/tidegate/src/coordination/central/queue/timeout.ts";
import { systemTimer } from "../../packages/tidegate/src/runtime/system.ts";
import { extendTimeouts } from "./patient.ts";

test("an extended timeout of 1 s lasts 30 s", (t) => {
  // Each timer fires at once, and its delay is added up.
  let totalMs = 0;
  vi.spyOn(systemTimer, "after").mockImplementation((delayMs: number, work: () => void) => {
    totalMs += delayMs;
    work();
    return () => {};
  });
  t.onTestFinished(extendTimeouts());

  const turns: (() => void)[] = [];
  const scheduler = { afterTick: (work: () => void) => void turns.push(work) };
  const timing = {
    clock: manualClock(),
    timer: systemTimer,
    scheduler,
    store: { connecting: () => undefined },
  };

  new Timeout(1_000, timing).openCohort().add({ hasQueued: false, giveUp() {} });
  turns[0]!();

  assert.equal(totalMs, 30_000);
});
