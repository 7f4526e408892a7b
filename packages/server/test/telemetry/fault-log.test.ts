import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { test } from "vitest";
import { createFaultLog } from "../../src/telemetry/fault-log.ts";
import { createLogLines, createManualTimers } from "../service-support.ts";

test("faults are logged at most every ten seconds, with the number of omitted ones", () => {
  const log = createLogLines();
  const timers = createManualTimers();
  const fault = createFaultLog(log, timers);
  const [first, second, third] = [new Error("1"), new Error("2"), new Error("3")];

  fault(first);
  fault(second);
  timers.advance(9_999);
  fault(second);
  timers.advance(1);
  fault(third);

  assert.deepEqual(
    log.lines.map(({ level, fields }) => ({ level, fields })),
    [
      { level: "error", fields: { err: first, leftOut: 0 } },
      { level: "error", fields: { err: third, leftOut: 2 } },
    ],
  );
});

test("store failures are separate warnings without a stack", () => {
  const log = createLogLines();
  const timers = createManualTimers();
  const fault = createFaultLog(log, timers);

  fault(new Error("1"));
  for (const reason of ["READONLY", "READONLY", "OOM"]) {
    fault(new TidegateError("STORE_UNAVAILABLE", reason));
  }
  timers.advance(10_000);
  fault(new TidegateError("STORE_UNAVAILABLE", "OOM"));

  const warnings = log.lines.filter(({ level }) => level === "warn");
  assert.equal(log.lines.length, 3);
  const message = "a call failed because the store is unavailable";
  assert.deepEqual(
    warnings.map(({ message, fields }) => ({ message, fields })),
    [
      { message, fields: { reason: "READONLY", leftOut: 0 } },
      { message, fields: { reason: "OOM", leftOut: 2 } },
    ],
  );
});
