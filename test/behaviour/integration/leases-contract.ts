// The contract of every store for leases: grants are debited at once, free units are shared by the demand of all nodes,
// unspent units return, and debts are charged.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedWindow, type Limit, tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { createPolicy, type Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import type {
  LeaseBack,
  LeaseRequest,
  Outcome,
} from "../../../packages/tidegate/src/ports/store.ts";
import { AGES, AWKWARD, limitsOf } from "./contract-policies.ts";

const LEASABLE = ["token-bucket", "fixed-window", "sliding-window", "calendar-window"];

/**
 * Runs the contract over the store that `open` returns. `suite` separates the policies of stores that share a server.
 */
export function leasesContract(open: () => StoreProtocol, suite: number): void {
  let runs = 0;
  const policyOf = (limits: readonly Limit[]): Policy => {
    runs += 1;
    return createPolicy(`leases${suite}-${runs}`, { limits, timeout: "1s" });
  };
  const leasable = (limit: number) => {
    return limitsOf(limit).filter(({ algorithm }) => LEASABLE.includes(algorithm));
  };
  const left = async (store: StoreProtocol, policy: Policy, key = "k") => {
    return (await store.decide(policy, key, 0, false)).remaining;
  };

  test("a lease is debited at once, and its unspent units return", async () => {
    for (const limit of leasable(100)) {
      const store = open();
      const policy = policyOf([limit]);
      const outcome = await borrow(store, policy, { want: 30 });
      assert.deepEqual(grantOf(outcome), 30, limit.algorithm);
      assert.equal(outcome.done, true);
      assert.equal(outcome.decision.remaining, 70, limit.algorithm);
      assert.equal(await left(store, policy), 70);
      const back = { units: 12, takenAt: outcome.at, receipt: outcome.receipts[0]! };
      const given = await borrow(store, policy, { backs: [back] });
      assert.deepEqual(grantOf(given), 0);
      assert.deepEqual(given.receipts, [undefined]);
      assert.equal(await left(store, policy), 82, limit.algorithm);
    }
  });

  test("free units are shared by demand, and grants never exceed them", async () => {
    for (const limit of leasable(100)) {
      const store = open();
      const policy = policyOf([limit]);
      const names = Array.from({ length: 8 }, (_, index) => `node-${index}`);
      const asks = names.map((node) => borrow(store, policy, { node, want: 40 }));
      const grants = (await Promise.all(asks)).map((outcome) => outcome.lease!.units);
      // Each grant is the free units times the node's part of the demand: 40/40, 40/80, 40/120, ...
      assert.deepEqual(grants, [40, 30, 10, 5, 3, 2, 1, 1], limit.algorithm);
      const rest = 100 - grants.reduce((sum, units) => sum + units, 0);
      assert.equal(await left(store, policy), rest, limit.algorithm);
    }
  });

  test("grants the minimum of a request if it is free, and reports whether it is", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 20, window: AGES })]);
    await borrow(store, policy, { node: "greedy", want: 10 });
    const min = await borrow(store, policy, { want: 8, min: 8 });
    assert.deepEqual([min.lease!.units, min.decision.allowed], [8, false]);
    const short = await borrow(store, policy, { node: "third", want: 5, min: 5 });
    assert.deepEqual([short.lease!.units, short.decision.allowed], [0, false]);
    assert.ok(short.decision.retryAfterMs! > 1_000);
    assert.equal(short.done, false);
    assert.equal(await left(store, policy), 2);
  });

  test("a single node also gets a part of the unclaimed units", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 100, window: AGES })]);
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 20, spare: 0.25 })), 40);
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 20, spare: 1 })), 60);
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 20, spare: 1 })), 0);
  });

  test("a grant is never less than the smallest that the node can use", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 9, window: AGES })]);
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 1, smallest: 5 })), 5);
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 9, smallest: 5 })), 0);
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 9, smallest: 4 })), 4);
  });

  test("a grant fits all limits and ends with the first window", async () => {
    const store = open();
    const policy = policyOf([
      fixedWindow({ limit: 50, window: AGES }),
      fixedWindow({ limit: 9, window: "36499d" }),
      tokenBucket({ capacity: 30, refill: "1/1d" }),
    ]);
    const outcome = await borrow(store, policy, { want: 50 });
    assert.equal(outcome.lease!.units, 9);
    const { windowLeftUs } = outcome.lease!;
    assert.ok(windowLeftUs > 1e12 && windowLeftUs < 36_499 * 86_400_000_000, `${windowLeftUs}`);
    const bucket = policyOf([tokenBucket({ capacity: 5, refill: "1/1d" })]);
    const { lease } = await borrow(store, bucket, { want: 5 });
    assert.equal(lease!.windowLeftUs, Number.POSITIVE_INFINITY);
  });

  test("a key in debt gets no grants until that is paid", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 10, window: AGES })]);
    assert.equal(grantOf(await borrow(store, policy, { want: 7 })), 7);
    await store.run({ kind: "take", parts: [{ policy, key: "k", cost: 5 }], chargeDenied: true });
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 3 })), 0);
    assert.equal(await left(store, policy), 0);
    await store.run({
      kind: "give",
      part: { policy, key: "k", cost: 3 },
      takenAt: Number.POSITIVE_INFINITY,
    });
    assert.deepEqual(grantOf(await borrow(store, policy, { want: 1 })), 1);
  });

  test("after a reset, earlier leases give nothing back", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 10, window: AGES })]);
    const outcome = await borrow(store, policy, { want: 10 });
    await store.run({ kind: "reset", part: { policy, key: "k", cost: 0 } });
    await store.decide(policy, "k", 4, true);
    const back = { units: 10, takenAt: outcome.at, receipt: outcome.receipts[0]! };
    await borrow(store, policy, { backs: [back] });
    assert.equal(await left(store, policy), 6);
  });

  test("a lease gives its units back after the limits changed", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 10, window: AGES })]);
    const larger = createPolicy(policy.name, {
      limits: [fixedWindow({ limit: 25, window: AGES })],
    });
    const outcome = await borrow(store, policy, { want: 10 });
    assert.equal(await left(store, larger), 15);
    const back = { units: 6, takenAt: outcome.at, receipt: outcome.receipts[0]! };
    await borrow(store, policy, { backs: [back] });
    assert.equal(await left(store, larger), 21);
  });

  test("leases, checks and peeks of one tick run in call order", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 10, window: AGES })]);
    const [first, second, third, last] = await Promise.all([
      store.decide(policy, "k", 2, true),
      borrow(store, policy, { want: 6 }),
      store.decide(policy, "k", 2, true),
      borrow(store, policy, { node: "other", want: 6 }),
    ]);
    assert.deepEqual([first.remaining, second.lease!.units, third.remaining], [8, 6, 0]);
    assert.deepEqual(grantOf(last), 0);
  });

  test("keys and their demands are separate", async () => {
    const store = open();
    const policy = policyOf([fixedWindow({ limit: 10, window: AGES })]);
    const asks = AWKWARD.flatMap((key) => [
      borrow(store, policy, { key, want: 10, node: "a" }),
      borrow(store, policy, { key, want: 10, node: "b" }),
    ]);
    for (const [index, outcome] of (await Promise.all(asks)).entries()) {
      assert.deepEqual(grantOf(outcome), index % 2 === 0 ? 10 : 0, AWKWARD[index >> 1]);
    }
  });

  test("a node's demand expires after a second", async () => {
    const store = open();
    const policy = policyOf([tokenBucket({ capacity: 1_000, refill: "1/1d" })]);
    await borrow(store, policy, { node: "gone", want: 600 });
    let outcome = await borrow(store, policy, { want: 200 });
    assert.equal(outcome.lease!.units, 100, "of 800");
    await eventually(async () => {
      const { at, lease, receipts } = outcome;
      const back = { units: lease!.units, takenAt: at, receipt: receipts[0]! };
      outcome = await borrow(store, policy, { want: 200, backs: [back] });
      assert.equal(outcome.lease!.units, 200);
    });
  });
}

/** The fields of a request that matter to a test. The others are those of a node without demand. */
type Ask = Partial<LeaseRequest> & {
  readonly key?: string;
  readonly min?: number;
  readonly backs?: readonly LeaseBack[];
};

async function borrow(store: StoreProtocol, policy: Policy, asked: Ask): Promise<Outcome> {
  const { key = "k", min, ...rest } = asked;
  const ask = { node: "node", want: 0, spare: 0, keepUs: 4_000_000, backs: [], ...rest };
  const cost = min ?? Math.min(ask.want, 1);
  return store.run({ kind: "lease", part: { policy, key, cost }, ask });
}

function grantOf({ lease }: Outcome): number {
  return lease!.units;
}
