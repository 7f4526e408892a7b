// Hybrid: a store that is down, hangs or responds late, and the units that a node may allow before it responds.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedWindow, TidegateError } from "tidegate";
import { settled } from "../../support/manual-timer.ts";
import { createHybridNodes } from "./hybrid-nodes.ts";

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
    assert.equal(inHand, 4);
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

test("a grant that is too late for its check serves the next one", async () => {
  const nodes = createHybridNodes([HOUR]);
  nodes.store.set("hung");
  const answer = nodes.limiter.check(request);
  await nodes.timer.advanceMs(250);
  assert.equal((await answer).source, "fail-open");
  nodes.store.set("up");
  nodes.store.thaw();
  await settled();
  assert.equal(nodes.limiter.checkNow(request)?.source, "lease");
  await nodes.close();
  assert.equal(await nodes.left(), 99);
});

test("a grant that takes more than a second is returned", async () => {
  const nodes = createHybridNodes([HOUR]);
  const { limiter, store, timer } = nodes;
  store.set("hung");
  const answer = limiter.check(request);
  await timer.advanceMs(60);
  assert.equal((await answer).source, "fail-open");
  await timer.advanceMs(1_000);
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
  for (let step = 0; step < 10; step += 1) await nodes.timer.advanceMs(250);
  await closed;
  assert.equal((await waiting).source, "fail-open");
  assert.equal(nodes.timer.size, 0);
});

test("leased units are returned if a reset fails", async (t) => {
  const nodes = createHybridNodes([fixedWindow({ limit: 1_000, window: "1h" })]);
  await nodes.check("k");
  assert.ok((await nodes.left()) < 999);
  t.mock.method(
    nodes.store,
    "run",
    () => Promise.reject(new TidegateError("STORE_UNAVAILABLE", "down")),
    { times: 1 },
  );
  await assert.rejects(nodes.limiter.reset({ policy: "api", key: "k" }), {
    code: "STORE_UNAVAILABLE",
  });
  await nodes.timer.advanceMs(10);
  assert.equal(await nodes.left(), 999);
  await nodes.close();
});
