import assert from "node:assert/strict";
import { withDefaultTimeout } from "tidegate/internal/service";
import { test } from "vitest";
import { BUCKET, createHybridNodes } from "../coordination/hybrid/hybrid-nodes.ts";
import { settled } from "../support/manual-timer.ts";

const KEY = { policy: "api", key: "k" };

for (const [coordination, defaultMs] of [
  ["central", 50],
  ["hybrid", 500],
] as const) {
  for (const [timeout, waitsMs] of [
    [undefined, 800],
    ["100ms", 100],
  ] as const)
    test(`${coordination}: only a view waits longer, with the policy's timeout ${timeout}`, async () => {
      const { limiter, store, timer } = createHybridNodes([BUCKET], {
        coordination,
        plans: { pro: [BUCKET] },
        ...(timeout && { timeout }),
      });
      const view = withDefaultTimeout(limiter, 800);
      store.set("hung");
      const calls = [
        view.check(KEY),
        view.check([{ ...KEY, key: "b", plan: "pro" }]),
        view.peek(KEY),
        limiter.check(KEY),
      ];
      const ends: number[] = [];
      let ms = 0;
      for (const [index, call] of calls.entries()) void call.then(() => (ends[index] = ms));
      await settled();
      for (ms = 50; ms <= 900; ms += 50) await timer.advanceMs(50).then(settled);
      assert.deepEqual(ends, [waitsMs, waitsMs, waitsMs, timeout ? 100 : defaultMs]);
    });

  test(`${coordination}: a view shares the cached denials of its limiter`, async () => {
    const nodes = createHybridNodes([BUCKET], { coordination });
    for (const _ of [1, 2]) await nodes.check("k", 900);
    const { source } = await withDefaultTimeout(nodes.limiter, 800).check({ ...KEY, cost: 900 });
    assert.equal(source, "cache");
    await nodes.close();
  });
}
