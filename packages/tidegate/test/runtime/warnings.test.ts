// The default warnings about an outage. A store has a circuit breaker for each server and timeout, which opens when the
// server fails, and again after each failed probe. All those changes become two warnings: one when the first circuit
// opens, and one when the last has closed. After a warning of an outage, there is no other for ten seconds.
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
  const setCircuit = (state: CircuitState, { node = "", timeoutMs = 50 } = {}) => {
    telemetry.onCircuitChange!({ node, timeoutMs, state, reason: "refused" });
  };
  return { clock, codes, setCircuit };
}

const DOWN = "TIDEGATE_STORE_UNAVAILABLE";
const BACK = "TIDEGATE_STORE_BACK";

test("an outage causes one warning, and its end another, with any number of circuits and probes", () => {
  const { codes, setCircuit } = createTelemetry();
  setCircuit("open");
  setCircuit("half-open");
  setCircuit("open");
  setCircuit("open", { timeoutMs: 100 });
  setCircuit("open", { node: "other" });
  assert.deepEqual(codes, [DOWN]);

  setCircuit("closed");
  setCircuit("closed", { timeoutMs: 100 });
  assert.deepEqual(codes, [DOWN]);

  setCircuit("closed", { node: "other" });
  assert.deepEqual(codes, [DOWN, BACK]);
});

test("a store that fails again and again is reported every ten seconds", () => {
  const { clock, codes, setCircuit } = createTelemetry();
  for (let second = 0; second < 19; second += 1) {
    setCircuit("open");
    setCircuit("closed");
    clock.advanceMs(1_000);
  }
  assert.deepEqual(codes, [DOWN, BACK, DOWN, BACK], "at seconds 0 and 10");

  setCircuit("open");
  assert.equal(codes.length, 4, "second 19 is still quiet");

  clock.advanceMs(1_000);
  setCircuit("open");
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
