// withDefaultTimeout gives a view of a limiter that waits longer for the store, unless the policy has a timeout.

import assert from "node:assert/strict";
import { withDefaultTimeout } from "tidegate/internal/service";
import { test } from "vitest";
import { BUCKET, createHybridNodes } from "../coordination/hybrid/hybrid-nodes.ts";
import { settled } from "../support/manual-timer.ts";

const KEY = { policy: "api", key: "k" };
const VIEW_TIMEOUT_MS = 800;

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
      const endedAtMs: Record<string, number> = {};
      let nowMs = 0;
      for (const [name, call] of Object.entries(calls)) {
        void call.then(() => {
          endedAtMs[name] = nowMs;
        });
      }
      await settled();
      for (nowMs = 50; nowMs <= 900; nowMs += 50) await timer.advanceMs(50).then(settled);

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
    await nodes.check("k", 900);
    await nodes.check("k", 900);

    const view = withDefaultTimeout(nodes.limiter, VIEW_TIMEOUT_MS);
    const { source } = await view.check({ ...KEY, cost: 900 });

    assert.equal(source, "cache");
    await nodes.close();
  });
}
