// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them.
//
// These tests show when a node pays. Two nodes share a `LIMIT` of 100 a minute, and each has a `CREDIT` of 10.
// `nodes.left()` reads the store, which knows only what was paid. With `asList`, each check has a second key too.

import assert from "node:assert/strict";
import { describe, test } from "vitest";
import {
  CREDIT,
  createNodes,
  DUE_DEBT,
  exhaustLimit,
  LIMIT,
  OTHER_NODE,
  PAYMENT_INTERVAL_MS,
  REQUEST,
  sendCheck,
  sendChecks,
  WARM_UP_MS,
} from "./credit-nodes.ts";

describe.each([
  { kind: "a check", asList: false },
  { kind: "a list", asList: true },
])("$kind", ({ asList }) => {
  test("a node pays in the background, before the credit runs out", async () => {
    const nodes = await createNodes({}, { asList });

    await sendChecks(nodes, { times: DUE_DEBT - 1 });
    await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS);
    assert.equal((await sendCheck(nodes)).remaining, LIMIT - DUE_DEBT);
    assert.equal(await nodes.left(), LIMIT);

    // The last unit has made the payment due, which frees the whole credit.
    await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS);
    assert.partialDeepStrictEqual(await sendCheck(nodes, { cost: CREDIT }), {
      remaining: LIMIT - DUE_DEBT - CREDIT,
      source: "credit",
    });
    assert.equal(await nodes.left(), LIMIT - DUE_DEBT);

    // The credit is used up, so the next request goes to the store, and takes the debt along.
    assert.equal((await sendCheck(nodes)).source, "store");
    assert.equal(await nodes.left(), LIMIT - DUE_DEBT - CREDIT - 1);
    await nodes.close();
  });

  test("after a refused payment, a node denies the key by itself until the window ends", async () => {
    const nodes = await createNodes({}, { asList });
    await exhaustLimit(nodes);
    nodes.store.calls.length = 0;

    assert.equal(await sendChecks(nodes, { times: 50 }), 0);
    assert.deepEqual(nodes.store.calls, []);

    const untilSecondWindowEndsMs = 2 * 60_000 - WARM_UP_MS - PAYMENT_INTERVAL_MS;
    assert.equal((await sendCheck(nodes)).retryAfterMs, untilSecondWindowEndsMs);
    await nodes.timer.advanceMs(500);
    assert.equal((await nodes.limiter.peek(REQUEST)).retryAfterMs, untilSecondWindowEndsMs - 500);
    await nodes.close();
  });

  test("a refused payment leaves the other node its credit", async () => {
    const nodes = await createNodes({}, { asList });
    await exhaustLimit(nodes);
    await nodes.timer.advanceMs(500);

    assert.equal(await sendChecks(nodes, { times: 2 * CREDIT, node: OTHER_NODE }), CREDIT);
    await nodes.close();
  });

  test("in shadow mode, a denial is only reported, and adds no debt", async () => {
    const nodes = await createNodes({ shadow: true }, { asList });
    await exhaustLimit(nodes);

    assert.partialDeepStrictEqual(await sendCheck(nodes, { cost: 2 }), {
      allowed: true,
      shadow: true,
      retryAfterMs: 0,
      source: "credit",
    });

    // After a reset, close() can pay the whole debt, which shows its size.
    await nodes.limiters[OTHER_NODE]!.reset(REQUEST);
    await nodes.close();
    assert.equal(await nodes.left(), LIMIT - DUE_DEBT);
  });
});

test("a request that needs the store takes the due payments of other keys along", async () => {
  const nodes = await createNodes();
  const debt = DUE_DEBT + 1;
  await sendChecks(nodes, { times: debt, key: "other" });
  await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS / 2);
  assert.equal(await nodes.left("other"), LIMIT);

  await sendChecks(nodes, { times: CREDIT + 1 });

  assert.equal(await nodes.left("other"), LIMIT - debt);
  await nodes.close();
});

test("a refund is subtracted from units that are not paid yet", async () => {
  const nodes = await createNodes();
  await sendChecks(nodes, { times: 5 });

  const { remaining } = await nodes.limiter.refund({ ...REQUEST, cost: 2 });

  assert.equal(remaining, LIMIT - 5 + 2);
  await nodes.close();
});

test("close() pays all debts", async () => {
  const nodes = await createNodes();
  for (let key = 0; key < 1_000; key += 1) {
    nodes.limiter.checkNow({ ...REQUEST, key: `${key}`, cost: 2 });
  }

  await nodes.close();

  assert.equal(await nodes.left("0"), LIMIT - 2);
  assert.equal(await nodes.left("999"), LIMIT - 2);
});
