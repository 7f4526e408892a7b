import assert from "node:assert/strict";
import { test } from "node:test";
import { withDefaultTimeout } from "tidegate/internal/service";
import { BUCKET, createHybridNodes } from "../coordination/hybrid/hybrid-nodes.ts";
import { settled } from "../support/manual-timer.ts";

const KEY = { policy: "api", key: "k" };

for (const coordination of ["central", "hybrid"] as const) {
  for (const [timeout, waitsMs] of [
    [undefined, 400],
    ["100ms", 100],
  ] as const)
    test(`${coordination}: only a view waits longer, with the policy's timeout ${timeout}`, async () => {
      const { limiter, store, timer } = createHybridNodes([BUCKET], {
        coordination,
        plans: { pro: [BUCKET] },
        ...(timeout && { timeout }),
      });
      const view = withDefaultTimeout(limiter, 400);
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
      for (ms = 50; ms <= 500; ms += 50) await timer.advanceMs(50).then(settled);
      assert.deepEqual(ends, [waitsMs, waitsMs, waitsMs, timeout ? 100 : 50]);
    });

  test(`${coordination}: a view shares the leases and the cached denials of its limiter`, async () => {
    const nodes = createHybridNodes([BUCKET], { coordination });
    for (const _ of [1, 2]) await nodes.check("k", 900);
    assert.equal(
      withDefaultTimeout(nodes.limiter, 400).checkNow({ ...KEY, cost: 900 })?.allowed,
      false,
    );
    await nodes.close();
  });
}

test("a view keeps its timeout for a lease that a caller with a shorter one has begun", async () => {
  const { limiter, store, timer, check } = createHybridNodes();
  await check("k");
  store.set("hung");
  let source = "none yet";
  const answer = withDefaultTimeout(limiter, 400).check({ ...KEY, cost: 900 });
  void answer.then((decision) => (source = decision.source));
  await settled();
  await timer.advanceMs(300).then(settled);
  assert.equal(source, "none yet");
  await timer.advanceMs(150).then(settled);
  assert.equal(source, "fail-open");
});
