// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them.
//
// Here a key or its limits change while it is in debt. Two nodes share a limit of 100 a minute, and each has a `CREDIT`
// of 10. After `exhaustLimit()`, the store has refused a payment, so the first node denies the key by itself.

import assert from "node:assert/strict";
import { calendarWindow, fixedWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import {
  CREDIT,
  createNodes,
  exhaustLimit,
  LIMITS,
  MAX_OVERSHOOT,
  OTHER_NODE,
  REQUEST,
  sendChecks,
} from "./credit-nodes.ts";
import type { HybridNodes } from "./hybrid-nodes.ts";

/** A node repeats a refusal for so long before it asks the store again. */
const REFUSAL_MS = 2_000;

const ENDS_OF_A_DENIAL: Record<string, (nodes: HybridNodes) => unknown> = {
  "a reset": ({ limiter }) => limiter.reset(REQUEST),
  async "a reset on another node"({ limiters, timer }) {
    await limiters[OTHER_NODE]!.reset(REQUEST);
    await timer.advanceMs(REFUSAL_MS);
  },
  "a refund": ({ limiter }) => limiter.refund({ ...REQUEST, cost: 50 }),
  "a higher limit": ({ limiter }) =>
    limiter.setOverride("api", "k", { limits: [fixedWindow({ limit: 200, window: "1m" })] }),
};

for (const [name, change] of Object.entries(ENDS_OF_A_DENIAL)) {
  test(`${name} ends a denial`, async () => {
    const nodes = await createNodes();
    await exhaustLimit(nodes);

    await change(nodes);

    assert.equal(await sendChecks(nodes, { times: 20 }), 20);
    await nodes.close();
  });
}

test("neither a reload nor another plan frees the credit", async () => {
  const nodes = await createNodes();
  await exhaustLimit(nodes);

  const plans = { a: LIMITS, b: LIMITS };
  nodes.limiter.setPolicy("api", { limits: LIMITS, plans, maxOvershoot: MAX_OVERSHOOT });

  for (let sent = 0; sent < 16; sent += 1) {
    const plan = sent % 2 === 0 ? "a" : "b";
    assert.equal((await nodes.limiter.check({ ...REQUEST, plan })).allowed, false);
  }
  await nodes.close();
});

test("a faster plan neither pays nor forgives the debt of a slower one", async () => {
  const capacity = 100;
  const nodes = await createNodes({
    limits: [tokenBucket({ capacity, refill: "100/m" })],
    plans: { fast: [tokenBucket({ name: "fast", capacity, refill: "100/s" })] },
  });

  let allowed = 0;
  for (let ms = 0; ms < 12_000; ms += 200) {
    allowed += await sendChecks(nodes, { times: 3 });
    await nodes.limiter.check({ ...REQUEST, plan: "fast" });
    await nodes.timer.advanceMs(200);
  }

  // The loop has taken a fifth of a minute.
  const exact = capacity + 100 / 5;
  const forgiven = CREDIT / 5;
  assert.ok(allowed >= exact && allowed <= exact + CREDIT + forgiven, `${allowed}`);
  await nodes.close();
});

test("an override with a quota is exact, while another key is on credit", async () => {
  const nodes = await createNodes();
  const quota = 50;
  const key = "with-quota";
  await sendChecks(nodes, { times: 5 });

  for (const limiter of nodes.limiters) {
    limiter.setOverride("api", key, { limits: [calendarWindow({ limit: quota, per: "day" })] });
  }

  assert.equal(await sendChecks(nodes, { key, times: quota + 10 }), quota);
  assert.equal(await sendChecks(nodes, { key, times: 5, node: OTHER_NODE }), 0);
  await nodes.close();
});

test("block() is rejected, and its error recommends an override, which works", async () => {
  const nodes = await createNodes();
  const error = { code: "INVALID_REQUEST", message: /is "hybrid".*with an override.*"central"/ };

  await assert.rejects(nodes.limiter.block(REQUEST, "1h"), error);

  nodes.limiter.setOverride("api", "k", { blocked: true });
  assert.equal(await sendChecks(nodes, { times: 1 }), 0);
  await nodes.close();
});
