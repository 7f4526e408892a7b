// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. If the store refuses a payment, the node denies the key by itself.
// docs/design/credit.md has the rules.
//
// By default, two nodes share a limit of 100 a minute. `nodes.check(key, cost, node)` sends one check, and
// `nodes.allowed(times, key, node)` counts the allowed ones of several. `nodes.left()` reads the store, which knows
// only what was paid. checkNow() decides from memory, and returns undefined if the credit does not cover the cost.

import assert from "node:assert/strict";
import {
  calendarWindow,
  fixedWindow,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import {
  COUNT_NODES_MS,
  createHybridNodes,
  type HybridNodes,
  type HybridNodesOptions,
} from "./hybrid-nodes.ts";

const LIMIT = 100;
/** A `maxOvershoot` of 0.2 of the limit, divided by two nodes. Time forgives it in a minute: a unit in 6 s. */
const CREDIT = 10;
/** A payment that is due leaves within this time. */
const PAYMENT_INTERVAL_MS = 100;
const OTHER_NODE = 1;

const limits = [fixedWindow({ limit: LIMIT, window: "1m" })];
const KEY = { policy: "api", key: "k" };

async function createNodes(
  settings: Partial<PolicyOptions> = {},
  options: HybridNodesOptions = {},
): Promise<HybridNodes> {
  const nodes = createHybridNodes(
    settings.limits ?? limits,
    { maxOvershoot: 0.2, ...settings },
    { count: 2, ...options },
  );
  assert.equal(nodes.limiter.checkNow(KEY), undefined, "the number of nodes is not certain yet");
  // A node has its whole credit after one window.
  await nodes.timer.advanceMs(61_000);
  return nodes;
}

/** Uses up the limit, and leaves the first node with a debt of 7 units that the store refuses. */
async function exhaust(nodes: HybridNodes): Promise<void> {
  await nodes.check("k", LIMIT);
  await nodes.allowed(7);
  await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS);
}

// Payments and denials. With `asList`, each check is a list that has a second key too.

for (const asList of [false, true]) {
  const kind = asList ? "a list" : "a check";

  test(`a node pays in the background, before the credit runs out: ${kind}`, async () => {
    const nodes = await createNodes({}, { asList });

    // A payment is due only when the debt exceeds 60 % of the credit.
    await nodes.allowed(6);
    await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS);
    assert.equal((await nodes.check("k")).remaining, LIMIT - 7);
    assert.equal(await nodes.left(), LIMIT);

    // The seventh unit has made it due, and its payment frees the whole credit.
    await nodes.timer.advanceMs(PAYMENT_INTERVAL_MS);
    assert.partialDeepStrictEqual(await nodes.check("k", CREDIT), {
      remaining: LIMIT - 7 - CREDIT,
      source: "credit",
    });
    assert.equal(await nodes.left(), LIMIT - 7);

    // The credit is used up, so the next request goes to the store, and takes the debt along.
    assert.equal((await nodes.check("k")).source, "store");
    assert.equal(await nodes.left(), LIMIT - 7 - CREDIT - 1);
    await nodes.close();
  });

  test(`while the store denies the payment, the node denies the key: ${kind}`, async () => {
    const nodes = await createNodes({}, { asList });
    await exhaust(nodes);
    nodes.store.calls.length = 0;

    assert.equal(await nodes.allowed(50), 0);
    assert.deepEqual(nodes.store.calls, []);

    // The second window began 1.1 s ago.
    const { retryAfterMs } = await nodes.check("k");
    assert.equal(retryAfterMs, 58_900);
    await nodes.timer.advanceMs(500);
    assert.equal((await nodes.limiter.peek(KEY)).retryAfterMs, retryAfterMs - 500);

    assert.equal(await nodes.allowed(20, "k", OTHER_NODE), CREDIT, "the credit of the other node");
    await nodes.close();
  });

  test(`in shadow mode, a denial is only reported, and takes nothing: ${kind}`, async () => {
    const nodes = await createNodes({ shadow: true }, { asList });
    await exhaust(nodes);

    const decision = await nodes.check("k", 2);
    assert.partialDeepStrictEqual(decision, {
      allowed: true,
      shadow: true,
      retryAfterMs: 0,
      source: "credit",
    });

    // After a reset, close() can pay the old debt. The 2 units of the denied request are not part of it.
    await nodes.limiters[OTHER_NODE]!.reset(KEY);
    await nodes.close();
    assert.equal(await nodes.left(), LIMIT - 7);
  });

  for (const limit of [
    tokenBucket({ capacity: 100, refill: "10/s" }),
    fixedWindow({ limit: 100, window: "10s" }),
    slidingWindow({ limit: 100, window: "10s" }),
  ]) {
    test(`a caller who waits as told is allowed, despite other debts: ${limit.algorithm}, ${kind}`, async () => {
      const nodes = await createNodes(
        { limits: [limit], maxOvershoot: 0.25 },
        { asList, count: 5 },
      );

      for (const cost of [1, 3, 1, 5]) {
        // The other nodes run up debts. Then the caller asks the first node until it is denied.
        for (const node of [4, 3, 2, 1]) await nodes.allowed(40, "k", node);
        let decision = await nodes.check("k", cost);
        while (decision.allowed) decision = await nodes.check("k", cost);
        assert.ok(decision.retryAfterMs! <= decision.resetAfterMs);

        await nodes.timer.advanceMs(decision.retryAfterMs!);
        assert.ok((await nodes.check("k", cost)).allowed, `a cost of ${cost}`);
      }
      await nodes.close();
    });
  }
}

// Lists of policies

for (const cluster of [false, true]) {
  test(`a list with an exact policy takes all or nothing${cluster ? ", in a Cluster" : ""}`, async () => {
    const nodes = await createNodes({}, { cluster });
    nodes.limiter.setPolicy("exact", { limits: [calendarWindow({ limit: 25, per: "day" })] });
    const list = [KEY, { policy: "exact", key: "all" }];

    let allowed = 0;
    for (let round = 0; round < 4; round += 1) {
      const burst = Promise.all(Array.from({ length: 15 }, () => nodes.limiter.check(list)));
      await nodes.timer.advanceMs(1_000);
      allowed += (await burst).filter((decision) => decision.allowed).length;
    }
    await nodes.close();

    assert.equal(allowed, 25);
    assert.equal(await nodes.left(), LIMIT - 25);
  });
}

test("a list across slots is decided on credit", async () => {
  const nodes = await createNodes({}, { cluster: true });
  nodes.store.calls.length = 0;

  const { source } = await nodes.limiter.check([KEY, { ...KEY, key: "other" }]);

  assert.equal(source, "credit");
  assert.deepEqual(nodes.store.calls, []);
  await nodes.close();
});

// Slow payments, outages and close()

test("a slow payment does not free the units that were allowed after it", async () => {
  // A credit of 10, and one unit is forgiven in 100 ms.
  const nodes = await createNodes({ limits: [tokenBucket({ capacity: 100, refill: "100/s" })] });
  const { limiter, store, timer } = nodes;
  store.delay = (answer) => timer.after(400, answer);

  assert.ok(limiter.checkNow({ ...KEY, cost: 4 }));
  assert.ok(limiter.checkNow({ ...KEY, cost: 4 }));

  // The payment leaves after 100 ms, so its answer is now 1 ms away.
  await timer.advanceMs(499);
  assert.ok(limiter.checkNow({ ...KEY, cost: 6 }));

  // The answer arrives. The 6 later units stay in use, so 4 of the credit are free.
  store.delay = undefined;
  await timer.advanceMs(1);
  assert.equal(limiter.checkNow({ ...KEY, cost: 5 }), undefined);
  assert.ok(limiter.checkNow({ ...KEY, cost: 4 }));
  await nodes.close();
});

test("a clock that is set back by an hour neither frees the credit nor takes it", async () => {
  const { limiter, clock, close } = await createNodes();
  limiter.checkNow({ ...KEY, cost: 6 });

  clock.setUs(clock.now() - 3_600_000_000);

  assert.equal(limiter.checkNow({ ...KEY, cost: 5 }), undefined);
  assert.ok(limiter.checkNow({ ...KEY, cost: 4 })?.allowed);
  await close();
});

test("close() ends even if the store hangs", async () => {
  const nodes = await createNodes();
  await nodes.allowed(3);

  nodes.store.set("hung");
  const closed = nodes.close();
  await nodes.timer.advanceMs(3_000);
  await closed;
});

test("a request that needs the store takes the due payments of other keys along", async () => {
  const nodes = await createNodes();
  await nodes.allowed(8, "other");
  await nodes.timer.advanceMs(50);
  assert.equal(await nodes.left("other"), LIMIT);

  await nodes.allowed(CREDIT + 1);
  assert.equal(await nodes.left("other"), LIMIT - 8);
  await nodes.close();
});

test("close() pays all debts", async () => {
  const nodes = await createNodes();
  for (let key = 0; key < 1_000; key += 1)
    nodes.limiter.checkNow({ ...KEY, key: `${key}`, cost: 2 });

  await nodes.close();

  assert.equal(await nodes.left("0"), LIMIT - 2);
  assert.equal(await nodes.left("999"), LIMIT - 2);
});

test("a payment without an answer is not sent again, and frees no credit", async () => {
  const nodes = await createNodes();
  await nodes.allowed(8);

  // The payment times out, but the store runs it later: thaw() releases the hanging calls.
  nodes.store.set("hung");
  await nodes.timer.advanceMs(200);
  nodes.store.set("up");
  nodes.store.thaw();

  assert.equal(nodes.limiter.checkNow({ ...KEY, cost: 3 }), undefined);
  await nodes.close();
  assert.equal(await nodes.left(), LIMIT - 8);
});

test("in an outage onStoreFailure decides, a denied key stays denied, and debts wait", async () => {
  const nodes = await createNodes();
  await exhaust(nodes);
  await nodes.allowed(3, "quiet");
  nodes.store.set("down");
  await nodes.timer.advanceMs(2_000);

  await nodes.allowed(6, "other");
  assert.equal((await nodes.check("quiet")).source, "fail-open");
  assert.equal(await nodes.allowed(5), 0);
  await assert.rejects(nodes.limiter.refund(KEY), { code: "STORE_UNAVAILABLE" });
  assert.equal(await nodes.allowed(5), 0, "a refund that was not sent ends no denial");

  nodes.store.set("up");
  await nodes.timer.advanceMs(10_000);
  assert.equal((await nodes.check("quiet")).source, "credit");
  await nodes.close();
  assert.equal(await nodes.left("quiet"), LIMIT - 2, "time has forgiven two of four");
});

// Changes of a key or its limits

const ENDS_OF_A_DENIAL: Record<string, (nodes: HybridNodes) => unknown> = {
  "a reset": ({ limiter }) => limiter.reset(KEY),
  async "a reset on another node"({ limiters, timer }) {
    await limiters[OTHER_NODE]!.reset(KEY);
    // A node repeats a refusal for two seconds before it asks the store again.
    await timer.advanceMs(2_000);
  },
  "a refund": ({ limiter }) => limiter.refund({ ...KEY, cost: 50 }),
  "a higher limit": ({ limiter }) =>
    limiter.setOverride("api", "k", { limits: [fixedWindow({ limit: 200, window: "1m" })] }),
};

for (const [name, change] of Object.entries(ENDS_OF_A_DENIAL)) {
  test(`${name} ends a denial`, async () => {
    const nodes = await createNodes();
    await exhaust(nodes);

    await change(nodes);

    assert.equal(await nodes.allowed(20), 20);
    await nodes.close();
  });
}

test("neither a reload nor another plan frees the credit", async () => {
  const nodes = await createNodes();
  await exhaust(nodes);

  nodes.limiter.setPolicy("api", { limits, plans: { a: limits, b: limits }, maxOvershoot: 0.2 });
  let allowed = 0;
  for (let sent = 0; sent < 16; sent += 1) {
    const plan = sent % 2 === 0 ? "a" : "b";
    const decision = await nodes.limiter.check({ ...KEY, plan });
    if (decision.allowed) allowed += 1;
  }

  assert.equal(allowed, 0);
  await nodes.close();
});

test("a faster plan neither pays nor forgives the debt of a slower one", async () => {
  const fast = [tokenBucket({ name: "fast", capacity: 100, refill: "100/s" })];
  const nodes = await createNodes({
    limits: [tokenBucket({ capacity: 100, refill: "100/m" })],
    plans: { fast },
  });

  let allowed = 0;
  for (let round = 0; round < 60; round += 1) {
    allowed += await nodes.allowed(3);
    await nodes.limiter.check({ ...KEY, plan: "fast" });
    await nodes.timer.advanceMs(200);
  }

  // The capacity of 100 and a refill of 20 in these 12 s. The credit of 10 and two forgiven units may come on top.
  assert.ok(allowed >= 120 && allowed <= 132, `${allowed}`);
  await nodes.close();
});

// The numbers in decisions

for (const { cost, nodesInTurn } of [
  { cost: 1, nodesInTurn: 5 },
  { cost: 3, nodesInTurn: 5 },
  { cost: 5, nodesInTurn: 5 },
  { cost: 3, nodesInTurn: 1 },
  { cost: 10, nodesInTurn: 1 },
]) {
  test(`a polite caller's retries are allowed: a cost of ${cost}, on ${nodesInTurn} of 5 nodes in turn`, async () => {
    const bucket = tokenBucket({ capacity: 100, refill: "10/s" });
    const nodes = await createNodes({ limits: [bucket], maxOvershoot: 0.25 }, { count: 5 });
    await nodes.check("k", 100);
    await nodes.allowed(5);

    let wasDenied = false;
    for (let sent = 0; sent < 100; sent += 1) {
      const { allowed, retryAfterMs } = await nodes.check("k", cost, sent % nodesInTurn);
      assert.ok(allowed || !wasDenied, `request ${sent} was denied again after its wait`);
      wasDenied = !allowed;
      await nodes.timer.advanceMs(retryAfterMs!);
    }
    await nodes.close();
  });
}

test("a debt that only reservations keep from being paid has a short wait", async () => {
  const nodes = await createNodes();
  await nodes.limiters[OTHER_NODE]!.reserve({ ...KEY, cost: 100 });
  await nodes.allowed(CREDIT);

  assert.partialDeepStrictEqual(await nodes.check("k"), { onlyHeld: true, retryAfterMs: 1_100 });
  await nodes.close();
});

test("remaining includes a request that the store has decided", async () => {
  const nodes = await createNodes();
  await nodes.check("k", 90);
  assert.equal((await nodes.check("k")).remaining, LIMIT - 90 - 1);
  await nodes.close();
});

test("a decision on credit has the reset and the nearLimit of the limit that it names", async () => {
  const perSecond = tokenBucket({ capacity: 20, refill: "20/s" });
  const nodes = createHybridNodes([...limits, perSecond], { maxOvershoot: 0.5, nearLimit: 0.5 });
  await nodes.timer.advanceMs(COUNT_NODES_MS);

  const decision = await nodes.check("k", 10);

  assert.partialDeepStrictEqual(decision, {
    limit: 20,
    remaining: 10,
    resetAfterMs: 500,
    nearLimit: true,
  });
  await nodes.close();
});

// Calls and limits that credit cannot cover

test("block() is rejected, and names the override that holds", async () => {
  const nodes = await createNodes();
  const error = { code: "INVALID_REQUEST", message: /is "hybrid".*with an override.*"central"/ };

  await assert.rejects(nodes.limiter.block(KEY, "1h"), error);

  nodes.limiter.setOverride("api", "k", { blocked: true });
  assert.equal(await nodes.allowed(1), 0);
  await nodes.close();
});

test("a refund finds the debt", async () => {
  const nodes = await createNodes();
  await nodes.allowed(5);
  assert.equal((await nodes.limiter.refund({ ...KEY, cost: 2 })).remaining, LIMIT - 5 + 2);
  await nodes.close();
});

test("an override with a quota is exact, while another key is on credit", async () => {
  const nodes = await createNodes();
  await nodes.allowed(5);

  for (const limiter of nodes.limiters) {
    limiter.setOverride("api", "with-quota", {
      limits: [calendarWindow({ limit: 50, per: "day" })],
    });
  }
  assert.equal(await nodes.allowed(60, "with-quota"), 50);
  assert.equal(await nodes.allowed(5, "with-quota", OTHER_NODE), 0);
  await nodes.close();
});

test("if memory is full, new keys go to the store, and no debt is forgotten", async () => {
  const nodes = await createNodes({}, { maxBytes: 100_000 });
  const checkNow = (key: string) => nodes.limiter.checkNow({ ...KEY, key });
  await nodes.allowed(CREDIT);

  for (let index = 0; index < 1_000; index += 1) checkNow(`${index}`);
  assert.equal(checkNow("new"), undefined);
  assert.equal(checkNow("k"), undefined);

  // Time forgives the debts of one unit, which makes room.
  await nodes.timer.advanceMs(6_100);
  assert.equal(checkNow("new")?.allowed, true);
  await nodes.close();
});

test("a credit below one unit is reported once, and the limit is exact", async () => {
  const warnings: string[] = [];
  const telemetry = {
    onWarning: ({ message }: { message: string }) => void warnings.push(message),
  };
  const nodes = await createNodes({ maxOvershoot: 0.03 }, { count: 4, telemetry });

  assert.equal(await nodes.allowed(120), LIMIT);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0]!, /Policy api .* saves nothing.* 0.03 × 100 ÷ 4 is less than one unit/);
  await nodes.close();
});
