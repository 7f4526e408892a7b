// withDefaultTimeout() returns a "view" of a limiter: it shares the state of the limiter, but waits longer for the
// store. It replaces only the default timeout of the coordination, never a timeout that the policy sets. The nodes run
// on a manual timer, with a bucket of 1,000 units.

import assert from "node:assert/strict";
import { withDefaultTimeout } from "tidegate/internal/service";
import { test } from "vitest";
import { BUCKET, createHybridNodes } from "../coordination/hybrid/hybrid-nodes.ts";
import { type ManualTimer, settled } from "../support/manual-timer.ts";

const KEY = { policy: "api", key: "k" };
const VIEW_TIMEOUT_MS = 800;

const STEP_MS = 50;
const LAST_STEP_MS = 900;

/** Advances the timer in steps, and returns for each call the time of the step in which it ended. */
async function measureEnds(calls: Record<string, Promise<unknown>>, timer: ManualTimer) {
  const endedAtMs: Record<string, number> = {};
  let nowMs = 0;
  for (const [name, call] of Object.entries(calls)) {
    void call.then(() => {
      endedAtMs[name] = nowMs;
    });
  }

  // settled() lets pending promises run, so that the calls have started their timeouts before time passes.
  await settled();
  for (nowMs = STEP_MS; nowMs <= LAST_STEP_MS; nowMs += STEP_MS) {
    await timer.advanceMs(STEP_MS).then(settled);
  }

  return endedAtMs;
}

for (const { coordination, defaultMs } of [
  { coordination: "central", defaultMs: 50 },
  { coordination: "hybrid", defaultMs: 500 },
] as const) {
  for (const { timeout, viewMs, limiterMs } of [
    { timeout: undefined, viewMs: VIEW_TIMEOUT_MS, limiterMs: defaultMs },
    { timeout: "100ms", viewMs: 100, limiterMs: 100 },
  ] as const) {
    test(`${coordination}: only a view waits longer, with the policy's timeout ${timeout}`, async () => {
      const { limiter, store, timer } = createHybridNodes([BUCKET], {
        coordination,
        plans: { pro: [BUCKET] },
        ...(timeout && { timeout }),
      });
      const view = withDefaultTimeout(limiter, VIEW_TIMEOUT_MS);
      store.set("hung");

      const calls: Record<string, Promise<unknown>> = {
        viewCheck: view.check(KEY),
        viewList: view.check([{ ...KEY, key: "b", plan: "pro" }]),
        viewPeek: view.peek(KEY),
        limiterCheck: limiter.check(KEY),
      };
      const endedAtMs = await measureEnds(calls, timer);

      assert.deepEqual(endedAtMs, {
        viewCheck: viewMs,
        viewList: viewMs,
        viewPeek: viewMs,
        limiterCheck: limiterMs,
      });
    });
  }

  test(`${coordination}: a view shares the cached denials of its limiter`, async () => {
    const nodes = createHybridNodes([BUCKET], { coordination });
    // The second check is denied, and the limiter caches that.
    await nodes.check("k", 900);
    await nodes.check("k", 900);

    const view = withDefaultTimeout(nodes.limiter, VIEW_TIMEOUT_MS);
    const { source } = await view.check({ ...KEY, cost: 900 });

    assert.equal(source, "cache");
    await nodes.close();
  });
}
