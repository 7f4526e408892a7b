// During an outage, a cached denial answers until its time to retry, which may be a year away. So a node must drop the
// denial as soon as the store allows the key again, as after a reset through another node.

import assert from "node:assert/strict";
import {
  createLimiter,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { onTestFinished, test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { POLICIES, startGuardedLimiter } from "./guarded-limiter.ts";

const LIMIT = 100;
/** After this time, a cached denial no longer stands in for a store that answers. */
const FRESH_MS = 900;
const ada = { policy: "api", key: "ada" };
const bob = { policy: "api", key: "bob" };

/** Creates a node, and the limiter of an operator on the same store. */
async function createNodes(options: Partial<PolicyOptions> = {}) {
  const limits = [fixedWindow({ limit: LIMIT, window: "365d" })];
  const api = { limits, onStoreFailure: "allow", timeout: 50, ...options } as const;
  const node = await startGuardedLimiter({ api, opener: POLICIES.opener });
  const operator = createLimiter({
    store: wrapStore(node.store),
    clock: node.clock,
    policies: { api: { limits: api.limits } },
  });
  onTestFinished(() => operator.close());

  return {
    ...node,
    operator,
    /** Lets the node cache a denial of Ada, and waits until it would ask the store again. */
    async cacheDenial(cost = 1) {
      assert.equal((await node.limiter.check({ ...ada, cost })).allowed, false);
      await node.timer.advanceMs(FRESH_MS);
    },
    async sourceInOutage(cost = 1) {
      await node.goDown();
      return (await node.limiter.check({ ...ada, cost })).source;
    },
  };
}

type Call = (limiter: Limiter) => Promise<unknown>;
const useUp: Call = (limiter) => limiter.check({ ...ada, cost: LIMIT });

const CHANGES: Record<string, [deny: Call, lift: Call]> = {
  reset: [useUp, (limiter) => limiter.reset(ada)],
  refund: [useUp, (limiter) => limiter.refund({ ...ada, cost: 10 })],
  unblock: [(limiter) => limiter.block(ada, "300d"), (limiter) => limiter.unblock(ada)],
};

const CALLS: Record<string, Call> = {
  check: (limiter) => limiter.check(ada),
  "a check with an id": (limiter) => limiter.check(ada, { id: "new" }),
  "a check that costs 0": (limiter) => limiter.check({ ...ada, cost: 0 }),
  peek: (limiter) => limiter.peek(ada),
  checkEach: (limiter) => limiter.checkEach([bob, ada]),
  "a list": (limiter) => limiter.check([bob, ada]),
  "a list that another key denies": async (limiter) => {
    await limiter.reserve({ ...bob, cost: LIMIT });
    await limiter.check([bob, ada]);
  },
  reserve: (limiter) => limiter.reserve(ada),
  schedule: (limiter) => limiter.schedule(ada, () => {}),
};

for (const coordination of ["central", "hybrid"] as const) {
  for (const [changeName, [deny, lift]] of Object.entries(CHANGES)) {
    test(`${coordination}: after ${changeName} on another node, any allowed call ends the denial`, async () => {
      for (const [callName, call] of Object.entries(CALLS)) {
        const nodes = await createNodes({ coordination });
        await deny(nodes.operator);
        await nodes.cacheDenial();

        await lift(nodes.operator);
        await call(nodes.limiter);
        assert.equal(await nodes.sourceInOutage(), "fail-open", callName);
      }
    });
  }
}

test("hybrid: an allowed payment for requests on credit ends the denial", async () => {
  const { limiter, operator, timer, cacheDenial, sourceInOutage } = await createNodes({
    coordination: "hybrid",
    limits: [tokenBucket({ capacity: LIMIT, refill: "100/m" })],
  });
  // A node gives credit once it knows the number of nodes.
  await timer.advanceMs(4_000);
  await useUp(operator);
  await cacheDenial(50);

  await operator.reset(ada);
  for (let time = 0; time < 4; time += 1) {
    assert.equal((await limiter.check(ada)).source, "credit");
  }
  await timer.advanceMs(200);
  assert.equal(await sourceInOutage(50), "fail-open");
});

for (const callName of ["check", "a list"]) {
  test(`an answer to ${callName} ends the denial even if it comes too late`, async () => {
    const { limiter, operator, store, expire, cacheDenial, sourceInOutage } = await createNodes();
    await useUp(operator);
    await cacheDenial();
    await operator.reset(ada);

    store.set("hung");
    const timedOut = CALLS[callName]!(limiter);
    await settled();
    await expire();
    assert.partialDeepStrictEqual(await timedOut, { source: "cache" });

    store.thaw();
    assert.equal(await sourceInOutage(), "fail-open");
  });
}

test("a smaller cost ends the denial of a large one only if there is room for the large one", async () => {
  for (const [refund, source] of [
    [10, "cache"],
    [60, "fail-open"],
  ] as const) {
    const { limiter, operator, cacheDenial, sourceInOutage } = await createNodes();
    await useUp(operator);
    await cacheDenial(50);

    await operator.refund({ ...ada, cost: refund });
    assert.equal((await limiter.check(ada)).allowed, true);
    assert.equal(await sourceInOutage(50), source);
  }
});

test("the repeated answer for an id is older than the denial, and does not end it", async () => {
  const { limiter, cacheDenial, sourceInOutage } = await createNodes();
  const sendWithId = () => limiter.check({ ...ada, cost: LIMIT }, { id: "once" });
  await sendWithId();
  await cacheDenial();

  assert.equal((await sendWithId()).allowed, true);
  assert.equal(await sourceInOutage(), "cache");
});

test("an allowed answer that was overtaken by the denial does not end it", async () => {
  const { limiter, store, timer, cacheDenial, sourceInOutage } = await createNodes();
  let deliver = () => {};
  const { check } = store;
  store.check = async (part) => {
    store.check = check;
    const decision = await check(part);
    await new Promise<void>((resolve) => (deliver = resolve));
    return decision;
  };

  const overtaken = useUp(limiter);
  await timer.advanceMs(1);
  await cacheDenial();
  deliver();
  await overtaken;
  assert.equal(await sourceInOutage(), "cache");
});

test("an allowed answer ends the denial even if another limit has less left", async () => {
  const limits = [
    fixedWindow({ name: "year", limit: LIMIT, window: "365d" }),
    fixedWindow({ name: "minute", limit: 50, window: "1m" }),
  ];
  const { limiter, operator, timer, cacheDenial, sourceInOutage } = await createNodes({ limits });
  for (const cost of [50, 20]) {
    await operator.check({ ...ada, cost });
    await timer.advanceMs(60_000);
  }
  await cacheDenial(40);

  await operator.reset(ada);
  assert.equal((await limiter.check({ ...ada, cost: 20 })).limitName, "minute");

  assert.equal(await sourceInOutage(40), "fail-open");
});

for (const callName of ["check", "a list"]) {
  test(`a late answer to ${callName} ends this node's own copy of a block`, async () => {
    const { limiter, operator, store, clock, expire, goDown } = await createNodes({
      onStoreFailure: "local",
    });
    await limiter.block(ada, "300d");
    await operator.unblock(ada);
    clock.advanceMs(1);

    store.set("hung");
    const asked = CALLS[callName]!(limiter);
    await expire();
    await asked;
    store.thaw();
    await goDown();

    assert.equal((await limiter.check(ada)).allowed, true);
  });
}
