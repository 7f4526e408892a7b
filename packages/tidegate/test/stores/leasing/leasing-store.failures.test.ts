// Hybrid: a store that is down, hangs or responds late, and the units that a node may allow before it responds.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedWindow, type Limit, TidegateError, tokenBucket } from "tidegate";
import { settled } from "../../support/manual-timer.ts";
import { numbersOf } from "../../support/numbers-of.ts";
import { createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const HOUR = fixedWindow({ limit: 100, window: "1h" });
const request = { policy: "api", key: "k" };

for (const [onStoreFailure, source, allowed] of [
  ["allow", "fail-open", true],
  ["deny", "fail-closed", false],
  ["local", "fallback", true],
] as const) {
  test(`while the store is unavailable, leases are used up first, then: ${onStoreFailure}`, async () => {
    const nodes = createHybridNodes([HOUR], { onStoreFailure });
    const { check, store, timer } = nodes;
    await check("k", 4);
    const inHand = 96 - (await nodes.left());
    assert.ok(inHand > 10);
    store.set("down");
    for (let time = 0; time < inHand; time += 1) {
      assert.deepEqual((await check("k")).source, "lease");
    }
    const beyond = await check("k");
    assert.deepEqual([beyond.source, beyond.allowed], [source, allowed]);
    for (let time = 0; time < 10; time += 1) await check("k");
    const asked = store.calls.length;
    assert.equal((await check("k")).source, source);
    assert.equal(store.calls.length, asked, "it is known to be down");
    store.set("up");
    await timer.advanceMs(2_000);
    assert.equal((await check("k")).source, "lease");
    await nodes.close();
  });
}

test("a check that waits for a hanging store is answered at its timeout", async () => {
  const { limiter, store, timer, close } = createHybridNodes([HOUR], { onStoreFailure: "deny" });
  store.set("hung");
  const asks = [limiter.check(request), limiter.check({ ...request, cost: 2 })];
  await timer.advanceMs(49);
  let done = 0;
  for (const ask of asks) void ask.then(() => (done += 1));
  await settled();
  assert.equal(done, 0);
  await timer.advanceMs(2);
  for (const ask of asks) assert.equal((await ask).source, "fail-closed");
  store.set("up");
  store.lose();
  await close();
  assert.equal(timer.size, 0);
});

test("a check that needs several requests is answered at its own timeout, not at that of the last", async () => {
  const { limiter, store, timer, close } = createHybridNodes([HOUR], { onStoreFailure: "deny" });
  store.set("hung");
  const first = limiter.check(request);
  await timer.advanceMs(30);
  const second = limiter.check({ ...request, cost: 60 });
  await timer.advanceMs(10);
  store.thaw();
  assert.equal((await first).source, "lease");
  await timer.advanceMs(39);
  assert.equal(store.hanging, 1, "the second question, asked 40 ms after the first");
  let isDone = false;
  void second.then(() => {
    isDone = true;
  });
  await settled();
  assert.equal(isDone, false);
  await timer.advanceMs(1);
  assert.equal((await second).source, "fail-closed");
  store.set("up");
  store.thaw();
  await close();
  assert.equal(timer.size, 0);
});

for (const timeout of [2, 5, 6, 10]) {
  test(`a store that answers in 1 ms meets a timeout of ${timeout} ms, for any number of checks`, async () => {
    const { limiter, store, timer, close } = createHybridNodes([HOUR], { timeout });
    store.set("hung");
    const sources: string[] = [];
    for (let key = 0; key < 200; key += 1) {
      void limiter.check({ policy: "api", key: `${key}` }).then(({ source }) => {
        sources.push(source);
      });
      await timer.advanceMs(1);
      store.thaw();
      await settled();
    }
    await timer.advanceMs(10);
    store.thaw();
    await settled();
    const inTime = sources.filter((source) => source === "lease").length;
    // The timeout of the last check passed before the store responded.
    assert.ok(sources.length === 200 && inTime >= 198, `${inTime} of ${sources.length}`);
    store.set("up");
    await close();
  });
}

test("application errors are passed on, and not answered by the failure policy", async () => {
  const nodes = createHybridNodes([HOUR]);
  const wrong = new TidegateError("INVALID_OPTION", "hashTag must be a string", {
    field: "hashTag",
  });
  nodes.store.run = () => Promise.reject(wrong);
  for (let time = 0; time < 3; time += 1) {
    const told = assert.rejects(nodes.limiter.check(request), { code: "INVALID_OPTION" });
    await nodes.timer.advanceMs(5);
    await told;
  }
  await nodes.close();
});

test("a grant that arrives after all checks have ended is returned", async () => {
  const nodes = createHybridNodes([HOUR]);
  const { limiter, store, timer } = nodes;
  store.set("hung");
  const answer = limiter.check(request);
  await timer.advanceMs(60);
  assert.equal((await answer).source, "fail-open");
  store.set("up");
  store.thaw();
  await settled();
  assert.deepEqual(
    store.calls.filter((call) => call !== "ping"),
    ["lease", "lease"],
  );
  assert.equal(await nodes.left(), 100);
  await nodes.close();
});

test("a known denial applies while the store is unavailable, without requests", async () => {
  const nodes = createHybridNodes([HOUR]);
  assert.equal(await nodes.allowed(101), 100);
  nodes.store.set("down");
  for (let time = 0; time < 10; time += 1) await nodes.check("x");
  await nodes.timer.advanceMs(950);
  const calls = nodes.store.calls.filter((call) => call === "lease").length;
  for (let time = 0; time < 10; time += 1) {
    const denied = await nodes.check("k");
    assert.deepEqual([denied.allowed, denied.source], [false, "lease"]);
  }
  assert.equal(nodes.store.calls.filter((call) => call === "lease").length, calls);
  await nodes.close();
});

test("close() ends even if the store hangs", async () => {
  const nodes = createHybridNodes([HOUR]);
  await nodes.check("k");
  nodes.store.set("hung");
  const waiting = nodes.limiter.check({ ...request, key: "cold" });
  const closed = nodes.close();
  for (let step = 0; step < 10; step += 1) await nodes.timer.advanceMs(50);
  await closed;
  assert.equal((await waiting).source, "fail-open");
  assert.equal(nodes.timer.size, 0);
});

const MINUTE = fixedWindow({ limit: 100, window: "1m" });

/** Creates nodes that are certain of their number, for so long that earlier nodes cannot have left a debt. */
async function createCertainNodes(maxOvershoot: number, count = 2, limit: Limit = MINUTE) {
  const nodes = createHybridNodes([limit], { maxOvershoot, leaseFraction: 0 }, { count });
  await nodes.timer.advanceMs(3_500 + (2 * numbersOf(limit).windowUs) / 1_000);
  return nodes;
}

/** Checks on a node. Returns the decision if it comes at once, else undefined. */
async function checkAtOnce(nodes: HybridNodes, node: number, cost = 1, key = "k") {
  const answer = nodes.limiters[node]!.check({ policy: "api", key, cost });
  return Promise.race([
    answer,
    Promise.resolve()
      .then(() => Promise.resolve())
      .then(() => undefined),
  ]);
}

test("maxOvershoot: a cold key is allowed before the store answers, up to each node's share", async () => {
  const nodes = await createCertainNodes(0.1);
  nodes.store.set("hung");
  for (const node of [0, 1]) {
    for (let time = 0; time < 5; time += 1) {
      const decision = await checkAtOnce(nodes, node);
      assert.deepEqual([decision?.allowed, decision?.source], [true, "lease"]);
      assert.ok(decision!.remaining >= 0);
    }
    assert.equal(await checkAtOnce(nodes, node), undefined, "5 of 10 are its part");
  }
  nodes.store.set("up");
  nodes.store.thaw();
  await nodes.timer.advanceMs(20);
  await nodes.close();
  assert.equal(await nodes.left(), 88, "what was lent is charged, and those who waited");
});

test("maxOvershoot: overshoot becomes debt, and nothing more is lent until it is repaid", async () => {
  const limit = fixedWindow({ limit: 100, window: "10s" });
  const nodes = await createCertainNodes(0.1, 2, limit);
  let allowed = 0;
  for (let step = 0; step < 600; step += 1) {
    for (const node of [0, 1]) if ((await nodes.check("k", 1, node)).allowed) allowed += 1;
  }
  assert.ok(allowed > 100 && allowed <= 110, `${allowed}`);
  await nodes.timer.advanceMs(2_000);
  assert.equal(await nodes.left(), 0, "the store knows of it when the nodes ask next");
  await nodes.timer.advanceMs(8_000);
  const before = allowed;
  for (let step = 0; step < 200; step += 1) {
    for (const node of [0, 1]) if ((await nodes.check("k", 1, node)).allowed) allowed += 1;
  }
  assert.ok(allowed - before <= 110, `${allowed - before}`);
  await nodes.close();
});

test("maxOvershoot: a bucket repays its overshoot", async () => {
  const nodes = createHybridNodes(
    [tokenBucket({ capacity: 100, refill: "10/s" })],
    { maxOvershoot: 0.2 },
    { count: 1 },
  );
  await nodes.timer.advanceMs(3_500);
  const start = nodes.clock.now();
  let allowed = 0;
  for (let step = 0; step < 2_000; step += 1) {
    if ((await nodes.check("k")).allowed) allowed += 1;
    await nodes.timer.advanceMs(9);
  }
  const seconds = (nodes.clock.now() - start) / 1e6;
  assert.ok(allowed <= 120 + 10 * seconds, `${allowed} in ${seconds} s`);
  assert.ok(allowed >= 99 + 10 * (seconds - 0.5), `${allowed} in ${seconds} s`);
  await nodes.close();
});

test("maxOvershoot: nothing is lent while the number of nodes is uncertain", async () => {
  const nodes = createHybridNodes([MINUTE], { maxOvershoot: 0.1 });
  await nodes.timer.advanceMs(500);
  nodes.store.set("hung");
  assert.equal(await checkAtOnce(nodes, 0), undefined);
  nodes.store.set("up");
  nodes.store.thaw();
  await nodes.timer.advanceMs(125_000);
  assert.equal((await checkAtOnce(nodes, 0, 1, "cold"))?.allowed, true);
  nodes.store.set("down");
  await nodes.timer.advanceMs(2_000);
  assert.equal((await nodes.check("colder")).source, "fail-open", "nor where it is down");
  await nodes.close();
});

test("maxOvershoot: after nodes joined or left, nothing is lent for keys that may be in debt", async () => {
  const nodes = await createCertainNodes(0.1, 1);
  await nodes.check("known");
  nodes.store.nodes = 2;
  // The node is certain at once that there is another one, which now owns a part of the limit.
  await nodes.timer.advanceMs(4_000);
  nodes.store.set("hung");
  assert.equal(
    await checkAtOnce(nodes, 0, 1, "cold"),
    undefined,
    "nobody has said that it has no debt",
  );
  assert.equal(await checkAtOnce(nodes, 0, 50, "known"), undefined, "that was said before");
  nodes.store.set("up");
  nodes.store.thaw();
  await nodes.timer.advanceMs(20);
  nodes.store.set("hung");
  assert.equal((await checkAtOnce(nodes, 0, 5, "cold"))?.allowed, true, "by now it was");
  assert.equal(await checkAtOnce(nodes, 0, 1, "cold"), undefined, "5 of 10 are its part");
  nodes.store.set("up");
  nodes.store.thaw();
  await nodes.close();
});

test("maxOvershoot: debt survives idle time and changed limits", async () => {
  for (const change of [false, true]) {
    const nodes = createHybridNodes([HOUR], { maxOvershoot: 0.1 });
    await nodes.timer.advanceMs(3_500);
    for (let step = 0; step < 130; step += 1) await nodes.check("k");
    await nodes.timer.advanceMs(1_000);
    await nodes.check("k");
    await nodes.timer.advanceMs(20_000);
    if (change) {
      nodes.limiter.setPolicy("api", {
        limits: [fixedWindow({ limit: 90, window: "1h" })],
        maxOvershoot: 0.1,
      });
    }
    let allowed = 0;
    for (let step = 0; step < 20; step += 1) if ((await nodes.check("k")).allowed) allowed += 1;
    assert.equal(allowed, 0, `changed: ${change}`);
    await nodes.close();
  }
});

test("maxOvershoot: a charge with a late answer is not repeated", async () => {
  const nodes = await createCertainNodes(0.1, 1);
  nodes.store.set("hung");
  for (let time = 0; time < 4; time += 1) await checkAtOnce(nodes, 0);
  await nodes.timer.advanceMs(600);
  nodes.store.set("up");
  nodes.store.thaw();
  await settled();
  await nodes.timer.advanceMs(3_000);
  await nodes.close();
  assert.equal(await nodes.left(), 96);
});

/** Returns a node that has used the limit, and lent half as much again. Its charge hangs beyond the timeout. */
async function lendWhileHung(maxOvershoot: number, limit: Limit): Promise<HybridNodes> {
  const nodes = await createCertainNodes(maxOvershoot, 1, limit);
  await nodes.limiter.check({ ...request, cost: 100 }, { id: "in the store" });
  nodes.store.set("hung");
  assert.equal((await checkAtOnce(nodes, 0, 50))?.allowed, true);
  await nodes.timer.advanceMs(600);
  return nodes;
}

test("maxOvershoot: late charges that reach the largest debt are not refunded", async () => {
  const nodes = await lendWhileHung(1, tokenBucket({ capacity: 100, refill: "100/m" }));
  // The charge is repeated twice. The debt has no room for the last time, and only its answer is in time.
  while (nodes.asked < 3) await nodes.timer.advanceMs(10);
  nodes.store.set("up");
  nodes.store.thaw();
  await nodes.timer.advanceMs(15_000);
  assert.equal(await nodes.left(), 0, "the refill of 30 s pays the debt");
  await nodes.close();
});

test("maxOvershoot: the refund of a late charge frees no units of the next window", async () => {
  const nodes = await lendWhileHung(0.5, MINUTE);
  // The late answer arrives, and its refund hangs.
  nodes.store.thaw();
  await settled();
  nodes.store.set("up");
  await nodes.timer.advanceMs(60_000);
  await nodes.limiter.check({ ...request, cost: 100 }, { id: "in the next window" });
  nodes.store.thaw();
  await settled();
  assert.equal(await nodes.left(), 0);
  await nodes.close();
});
