// Leases keep a process alive only while units may have to go back.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createLimiter, fixedWindow } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { asShared } from "tidegate-test-support/stores";
import type { Timer } from "../../../src/ports/timer.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";

test("a new grant keeps the process alive, although an exhausted key no longer did", async (t) => {
  const clock = createManualClock();
  const foreground = createManualTimer(clock);
  const background = createManualTimer(clock);
  const timer: Timer = {
    after: (ms, work, options) =>
      (options?.ref === false ? background : foreground).after(ms, work),
  };
  const limiter = createLimiter({
    store: wrapStore(asShared(new InMemory({ clock }))),
    coordination: "hybrid",
    policies: { api: { limits: [fixedWindow({ limit: 100, window: "36500d" })] } },
    clock,
    internal: { timer, rareRequests: 0 },
  });
  t.after(() => limiter.close());
  for (let round = 0; round < 30; round += 1) {
    await limiter.check({ policy: "api", key: "exhausted", cost: 100 });
    await settled().then(settled);
    await foreground.advanceMs(250);
    await background.advanceMs(250);
  }
  assert.deepEqual([foreground.size, background.size], [0, 1]);
  await limiter.check({ policy: "api", key: "new" });
  assert.deepEqual([foreground.size, background.size], [1, 0]);
});
