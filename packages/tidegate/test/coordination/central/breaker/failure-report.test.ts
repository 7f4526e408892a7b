// Failures are reported once, whatever the hook does that gets the warning.

import assert from "node:assert/strict";
import { test } from "vitest";
import { FailureReport } from "../../../../src/coordination/central/breaker/failure-report.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";

/** Creates a report with one failed call. Its hook runs `onFirstWarning` once. */
function createReport(onFirstWarning: () => void) {
  const clock = createManualClock();
  const messages: string[] = [];
  const onWarning = ({ message }: { message: string }) => {
    messages.push(message);
    if (messages.length === 1) onFirstWarning();
  };
  const report = new FailureReport("", {
    clock,
    timer: createManualTimer(clock),
    telemetry: { onWarning },
    store: { isServerless: false },
  });
  report.add("connection lost", { isTimeout: false });
  return { report, messages };
}

test("a hook that stops the circuit, and so flushes the report, gets one warning", () => {
  const { report, messages } = createReport(() => report.flush());
  report.flush();
  assert.equal(messages.length, 1);
});

test("a hook that throws does not get the same failures again", () => {
  const { report, messages } = createReport(() => {
    throw new Error("the hook failed");
  });
  assert.throws(() => report.flush(), /the hook failed/);
  report.flush();
  assert.equal(messages.length, 1);
});
