// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import type { CircuitState } from "tidegate";
import { test, vi } from "vitest";
import { withSteady } from "../../src/runtime/steady-clock.ts";
import { createWarningTelemetry, emitWarning } from "../../src/runtime/warnings.ts";
import { createManualClock } from "../support/manual-clock.ts";

function createTelemetry() {
  const clock = createManualClock();
  const codes: string[] = [];
  const telemetry = createWarningTelemetry(withSteady(clock), ({ code }) => void codes.push(code));
  /** Reports the new state of a circuit. There is one for each node and timeout. */
  const change = (state: CircuitState, node = "", timeoutMs = 50) => {
    telemetry.onCircuitChange!({ node, timeoutMs, state, reason: "refused" });
  };
  return { clock, codes, change };
}

const DOWN = "TIDEGATE_STORE_UNAVAILABLE";
const BACK = "TIDEGATE_STORE_BACK";

test("an outage causes one warning, and its end another, with any number of circuits and probes", () => {
  const { codes, change } = createTelemetry();
  change("open");
  change("half-open");
  change("open");
  change("open", "", 100);
  change("open", "other");
  assert.deepEqual(codes, [DOWN]);

  change("closed");
  change("closed", "", 100);
  assert.deepEqual(codes, [DOWN]);

  change("closed", "other");
  assert.deepEqual(codes, [DOWN, BACK]);
});

test("a store that fails again and again is reported every ten seconds", () => {
  const { clock, codes, change } = createTelemetry();
  for (let second = 0; second < 19; second += 1) {
    change("open");
    change("closed");
    clock.advanceMs(1_000);
  }
  assert.deepEqual(codes, [DOWN, BACK, DOWN, BACK]);

  change("open");
  assert.equal(codes.length, 4);

  clock.advanceMs(1_000);
  change("open");
  assert.deepEqual(codes.slice(4), [DOWN], "a later probe reports the outage");
});

test("a platform without process warnings gets them on its console", () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  const { process } = globalThis;
  try {
    Reflect.deleteProperty(globalThis, "process");
    emitWarning({ code: "TIDEGATE_TEST", message: "slow" });
  } finally {
    globalThis.process = process;
  }
  assert.deepEqual(warn.mock.calls[0], ["[TIDEGATE_TEST] TidegateWarning: slow"]);
});
