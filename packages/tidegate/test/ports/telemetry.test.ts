// The option `telemetry` has four hooks: onDecision, onThreshold, onWarning and onCircuitChange. Without any, an outage
// of the store becomes a warning of the process. Passing a hook must not silence that warning, unless the hook reports
// the outage itself.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { fixedWindow, type Telemetry, type Warning } from "tidegate";
import { createSystemClock, guardTelemetry, withWarnings, wrapStore } from "tidegate/internal";
import { test, vi } from "vitest";
import { createFaultyStore } from "../support/faulty-store.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createTestLimiter } from "../support/test-limiter.ts";

const policies = { api: { limits: [fixedWindow({ limit: 1, window: "1h" })] } };

class WarningLog implements Telemetry {
  readonly codes: string[] = [];
  onWarning({ code }: Warning): void {
    this.codes.push(code);
  }
}

/** Checks a key for two seconds while the store is down, and then lets the store come back. */
async function runOutage(telemetry: Telemetry): Promise<void> {
  const clock = createManualClock();
  const store = createFaultyStore(clock);
  const { limiter, timer } = createTestLimiter(policies, {
    clock,
    store: wrapStore(store),
    telemetry,
  });

  store.set("down");
  for (let count = 0; count < 20; count += 1) {
    await limiter.check({ policy: "api", key: "k" });
    await timer.advanceMs(100);
  }

  store.set("up");
  await timer.advanceMs(20_000);
}

test("onWarning receives an outage and its end", async () => {
  const log = new WarningLog();
  await runOutage(log);
  assert.deepEqual(log.codes, ["TIDEGATE_STORE_UNAVAILABLE", "TIDEGATE_STORE_BACK"]);
});

test("onDecision and onThreshold keep the process warnings, and onCircuitChange replaces them", async () => {
  const emitWarning = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  await runOutage({ onCircuitChange() {} });
  assert.equal(emitWarning.mock.calls.length, 0);

  await runOutage({ onDecision() {}, onThreshold() {} });
  assert.equal(emitWarning.mock.calls.length, 2, "the outage and its end");
});

test("onWarning receives overload and full memory", () => {
  const log = new WarningLog();
  // A limiter completes its hooks in this way, and calls shed() when it turns a request away under overload.
  const completedHooks = withWarnings(guardTelemetry(log), createSystemClock());
  completedHooks.shed!();

  const { limiter } = createTestLimiter(policies, { telemetry: log, maxBytes: 2_000 });
  // Each key is checked twice, so that it is being limited and cannot be evicted.
  for (let count = 0; count < 400; count += 1) {
    limiter.checkNow({ policy: "api", key: `${Math.floor(count / 2)}` });
  }

  assert.deepEqual(log.codes, ["TIDEGATE_OVERLOADED", "TIDEGATE_MEMORY_FULL"]);
});

test("a misspelt hook is rejected, and so is one that is no function", () => {
  const create = (telemetry: unknown) => () => createTestLimiter(policies, { telemetry } as never);
  assert.throws(create({ onDecison() {} }), /did you mean "?onDecision/);
  assert.throws(create({ onWarning: true }), /telemetry.onWarning must be a function, got true/);
  assert.throws(
    create(null),
    /any of onDecision, onThreshold, onWarning, onCircuitChange, got null/,
  );
});
