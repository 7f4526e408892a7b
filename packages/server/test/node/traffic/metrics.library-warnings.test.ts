// Besides its metrics, "tidegate/opentelemetry" turns events of the library into warnings. They go to the option
// `onWarning`, or else to the process. The tests send the events straight to the telemetry.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import type { Warning } from "tidegate";
import { openTelemetry } from "tidegate/opentelemetry";
import { test, vi } from "vitest";
import { circuitChange, createTelemetry } from "./library-telemetry.ts";

/** Asserts that there is one warning for each pattern, whose code and message match it. */
function assertWarnings(warnings: readonly Warning[], expected: readonly RegExp[]): void {
  assert.equal(warnings.length, expected.length);
  for (const [index, { code, message }] of warnings.entries()) {
    assert.match(`${code} ${message}`, expected[index]!);
  }
}

test("an outage warns at its start and its end, and names Redis or the address of the service", () => {
  const { telemetry, warnings } = createTelemetry();
  const singleRedis = "";
  const outageWithFailedProbe = ["open", "half-open", "open", "closed"] as const;

  for (const node of [singleRedis, "http://a:1", "unix:/b"]) {
    for (const state of outageWithFailedProbe)
      telemetry.onCircuitChange(circuitChange(node, state));
  }

  assertWarnings(warnings, [
    /STORE_UNAVAILABLE .*Check that the store is running/,
    /STORE_BACK The shared store/,
    /STORE_UNAVAILABLE The Tidegate service at http:\/\/a:1/,
    /STORE_BACK The Tidegate service/,
    /STORE_UNAVAILABLE The Tidegate service at unix:\/b/,
    /STORE_BACK The Tidegate service/,
  ]);
});

test("overload and a full memory each warn only the first time", () => {
  const { telemetry, warnings } = createTelemetry();

  for (const policy of ["api", "login"]) {
    telemetry.shed();
    telemetry.count("memory_overflow", policy);
  }

  assertWarnings(warnings, [/OVERLOADED/, /MEMORY_FULL .*policy api/]);
});

test("a warning of the limiter is passed on", () => {
  const { telemetry, warnings } = createTelemetry();

  telemetry.onWarning({ code: "TIDEGATE_STORE_SLOW", message: "slow" });

  assertWarnings(warnings, [/STORE_SLOW/]);
});

test("warnings go to the process by default", () => {
  const emitWarning = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);

  openTelemetry({ meter: createTelemetry().meter }).onCircuitChange!(circuitChange("", "open"));

  assert.match(String(emitWarning.mock.calls[0]?.[0]), /Limits are not enforced/);
});

test("wrong options are rejected by name", () => {
  const { meter } = createTelemetry();
  assert.throws(() => openTelemetry({ meter: {} as never }), /meter must be a Meter/);
  assert.throws(
    () => openTelemetry({ meter, onWarning: 1 as never }),
    /onWarning must be a function/,
  );
  assert.throws(() => openTelemetry({ meter, onWarnng: 1 } as never), /did you mean "onWarning"/);
});
