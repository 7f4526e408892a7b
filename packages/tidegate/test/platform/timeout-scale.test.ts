// The factor by which tests on real stores keep a busy machine from causing timeouts.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createLimiter, fixedWindow } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { extendTimeouts, inheritTimeouts } from "tidegate-test-support/timeouts";
import { test } from "vitest";
import { scaleTimeout } from "../../src/platform/timeout-scale.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createManualTimer, settled } from "../support/manual-timer.ts";
import { createSharedStore } from "../support/shared-store.ts";

test("an extended timeout of 100 ms lasts 3 s", async (t) => {
  t.onTestFinished(extendTimeouts());
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const silentStore = Object.assign(createSharedStore(clock), {
    check: () => new Promise(() => {}),
  });
  const limiter = createLimiter({
    store: wrapStore(silentStore),
    clock,
    internal: { timer },
    policies: { api: { limits: [fixedWindow({ limit: 1, window: "1h" })], timeout: 100 } },
  });

  let source: string | undefined;
  void limiter.check({ policy: "api", key: "ada" }).then((decision) => {
    source = decision.source;
  });
  await settled();

  await timer.advanceMs(2_999);
  await settled();
  assert.equal(source, undefined);

  await timer.advanceMs(1);
  await settled();
  assert.equal(source, "fallback");
});

test("timeouts stay extended until the last extension ends", () => {
  const [endFirst, endSecond] = [extendTimeouts(), extendTimeouts()];
  endFirst();
  assert.equal(scaleTimeout(100), 3_000);
  endSecond();
  assert.equal(scaleTimeout(100), 100);
});

test("a new process can inherit the extension", (t) => {
  assert.deepEqual(inheritTimeouts(), []);
  t.onTestFinished(extendTimeouts());

  const module = import.meta.resolve("../../src/platform/timeout-scale.ts");
  const program = `process.stdout.write(String((await import("${module}")).scaleTimeout(100)))`;
  const output = execFileSync(process.execPath, [...inheritTimeouts(), "--eval", program]);
  assert.equal(String(output), "3000");
});
