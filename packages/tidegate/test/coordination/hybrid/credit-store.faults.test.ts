// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them.
//
// Here the store is slow or down, or the clock jumps. Two nodes share a `LIMIT` of 100 a minute, and each has a
// `CREDIT` of 10. `nodes.left()` reads the store. checkNow() returns undefined if the credit does not cover the cost.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { describe, test } from "vitest";
import {
  CREDIT,
  createNodes,
  DUE_DEBT,
  exhaustLimit,
  FORGIVE_UNIT_MS,
  LIMIT,
  openCircuit,
  PAYMENT_INTERVAL_MS,
  REQUEST,
  sendCheck,
  sendChecks,
} from "./credit-nodes.ts";

const HOUR_US = 3_600_000_000;

test("a slow payment does not free the units that were allowed after it", async () => {
  const nodes = await createNodes({ limits: [tokenBucket({ capacity: 100, refill: "100/s" })] });
  const { limiter, store, timer } = nodes;
  const roundTripMs = 400;
  const laterUnits = 6;
  store.delay = (answer) => timer.after(roundTripMs, answer);

  // These units make a payment due. The later ones come just before its answer.
  assert.ok(limiter.checkNow({ ...REQUEST, cost: 4 }));
  assert.ok(limiter.checkNow({ ...REQUEST, cost: 4 }));
  await timer.advanceMs(PAYMENT_INTERVAL_MS + roundTripMs - 1);
  assert.ok(limiter.checkNow({ ...REQUEST, cost: laterUnits }));
  store.delay = undefined;
  await timer.advanceMs(1);

  const freeCredit = CREDIT - laterUnits;
  assert.equal(limiter.checkNow({ ...REQUEST, cost: freeCredit + 1 }), undefined);
  assert.ok(limiter.checkNow({ ...REQUEST, cost: freeCredit }));
  await nodes.close();
});

test("a payment without an answer is not sent again, and frees no credit", async () => {
  const nodes = await createNodes();
  const debt = DUE_DEBT + 1;
  const untilTimedOutMs = 100;
  await sendChecks(nodes, { times: debt });

  // The payment times out, but the store runs it later: thaw() releases the hanging calls.
  nodes.store.set("hung");
  await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS + untilTimedOutMs);
  nodes.store.set("up");
  nodes.store.thaw();

  assert.equal(nodes.limiter.checkNow({ ...REQUEST, cost: CREDIT - debt + 1 }), undefined);
  await nodes.close();
  assert.equal(await nodes.left(), LIMIT - debt);
});

test("a payment that the store has refused is owed again", async () => {
  const nodes = await createNodes();
  const debt = DUE_DEBT + 1;
  await sendChecks(nodes, { times: debt });

  nodes.store.set("down");
  await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS);
  nodes.store.set("up");

  await nodes.close();
  assert.equal(await nodes.left(), LIMIT - debt);
});

test("close() ends even if the store hangs", async () => {
  const nodes = await createNodes();
  await sendChecks(nodes, { times: 3 });

  nodes.store.set("hung");
  const closed = nodes.close();
  await nodes.timer.advanceMs(3_000);
  await closed;
});

test("a clock that is set back by an hour neither frees the credit nor takes it", async () => {
  const { limiter, clock, close } = await createNodes();
  const debt = 6;
  limiter.checkNow({ ...REQUEST, cost: debt });

  clock.setUs(clock.now() - HOUR_US);

  assert.equal(limiter.checkNow({ ...REQUEST, cost: CREDIT - debt + 1 }), undefined);
  assert.ok(limiter.checkNow({ ...REQUEST, cost: CREDIT - debt })?.allowed);
  await close();
});

describe("in an outage", () => {
  const QUIET_DEBT = 3;
  const OUTAGE_MS = 2_000;

  /** The store goes down while the default key is denied, and the key "quiet" has a small debt. */
  async function createNodesInOutage() {
    const nodes = await createNodes();
    await exhaustLimit(nodes);
    await sendChecks(nodes, { times: QUIET_DEBT, key: "quiet" });
    nodes.store.set("down");
    await nodes.timer.advanceMs(OUTAGE_MS);
    await openCircuit(nodes);
    return nodes;
  }

  test("a denied key stays denied, also after a refund that could not be sent", async () => {
    const nodes = await createNodesInOutage();

    assert.equal(await sendChecks(nodes, { times: 5 }), 0);
    await assert.rejects(nodes.limiter.refund(REQUEST), { code: "STORE_UNAVAILABLE" });
    assert.equal(await sendChecks(nodes, { times: 5 }), 0);

    nodes.store.set("up");
    await nodes.timer.advanceMs(10_000);
    await nodes.close();
  });

  for (const fault of ["down", "hung"] as const) {
    test(`credit ends within two seconds, although most of it is unused: ${fault}`, async () => {
      const limits = [tokenBucket({ capacity: 500_000, refill: "10000/s" })];
      const nodes = await createNodes({ limits });
      assert.equal((await sendCheck(nodes)).source, "credit");

      nodes.store.set(fault);
      for (let ms = 0; ms < OUTAGE_MS; ms += 20) {
        void sendCheck(nodes);
        // Such a cost needs the store, so these checks notice the outage.
        void sendCheck(nodes, { key: `new-${ms}`, cost: 100_000 });
        await nodes.timer.advanceMs(20);
      }
      assert.equal((await sendCheck(nodes)).source, "fail-open");

      nodes.store.set("up");
      nodes.store.thaw();
      await nodes.close();
    });
  }

  test("onStoreFailure decides the other keys, and their debts are paid afterwards", async () => {
    const nodes = await createNodesInOutage();
    const recoveryMs = 10_000;
    assert.equal((await sendCheck(nodes, { key: "quiet" })).source, "fail-open");

    nodes.store.set("up");
    await nodes.timer.advanceMs(recoveryMs);
    assert.equal((await sendCheck(nodes, { key: "quiet" })).source, "credit");
    await nodes.close();

    const unitsOnCredit = QUIET_DEBT + 1;
    const forgiven = (OUTAGE_MS + recoveryMs) / FORGIVE_UNIT_MS;
    assert.equal(await nodes.left("quiet"), LIMIT - (unitsOnCredit - forgiven));
  });
});
