// Hybrid: lists and units are decided from leases, all or nothing.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type CheckRequest, type Decision, fixedWindow, tokenBucket } from "tidegate";
import { settled } from "../../support/manual-timer.ts";
import { createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const HOUR = fixedWindow({ limit: 100, window: "1h" });
const of = (key: string, cost: CheckRequest["cost"] = 1) => ({ policy: "api", key, cost });

/** Checks a list on every node at once, and waits for one batch of lease requests. */
async function checkOnAll(nodes: HybridNodes, list: CheckRequest[]): Promise<Decision[]> {
  await settled();
  const answers = nodes.limiters.map((limiter) => limiter.check(list));
  await nodes.timer.advanceMs(11);
  return Promise.all(answers);
}

for (const cluster of [false, true]) {
  const place = cluster ? "in a Cluster" : "on one server";

  test(`steady lists save more than 90 % of the store's operations, ${place}`, async () => {
    const limits = [tokenBucket({ capacity: 100_000, refill: "10000/s" })];
    const nodes = createHybridNodes(limits, {}, { cluster });
    for (let turn = 0; turn < 100; turn += 1) {
      const answers = Array.from({ length: 10 }, () => nodes.limiter.check([of("a"), of("b")]));
      await nodes.timer.advanceMs(11);
      for (const { allowed, source } of await Promise.all(answers))
        assert.deepEqual([allowed, source], [true, "lease"]);
    }
    assert.ok(nodes.asked < 200, `${nodes.asked} requests for 2,000 parts`);
    assert.ok(!nodes.store.calls.some((call) => call.startsWith("take")));
    assert.equal(nodes.limiter.checkNow([of("a"), of("b")])?.source, "lease");
    await nodes.close();
  });

  test(`nodes never exceed a limit, and a denied list takes nothing, ${place}`, async () => {
    const nodes = createHybridNodes([HOUR], {}, { count: 3, cluster });
    let allowed = 0;
    for (let turn = 0; turn < 30; turn += 1) {
      const answers = await checkOnAll(nodes, [of("a"), of("b", 5)]);
      allowed += answers.filter(({ allowed }) => allowed).length;
    }
    await nodes.close();
    assert.ok(allowed >= 15 && allowed <= 20, `${allowed} were allowed`);
    const left = [await nodes.left("a"), await nodes.left("b")];
    assert.deepEqual(left, [100 - allowed, 100 - 5 * allowed]);
  });

  test(`the store decides a list whose grants expire on their way, ${place}`, async () => {
    const limits = [fixedWindow({ limit: 100, window: "10ms" })];
    const nodes = createHybridNodes(limits, { timeout: "1s" }, { cluster });
    await settled();
    nodes.store.set("hung");
    const answer = nodes.limiter.check([of("a"), of("b")]);
    for (let trip = 0; trip < 5; trip += 1) {
      await nodes.timer.advanceMs(20);
      nodes.store.thaw();
    }
    nodes.store.set("up");
    await nodes.timer.advanceMs(20);
    const { allowed, source } = await answer;
    assert.deepEqual([allowed, source], [true, "store"]);
    await nodes.close();
  });
}

test("checkNow takes nothing from a list of which one part lacks its lease", async () => {
  const nodes = createHybridNodes([HOUR]);
  await nodes.check("a");
  assert.equal(nodes.limiter.checkNow([of("a"), of("b")]), undefined);
  await nodes.close();
  assert.deepEqual([await nodes.left("a"), await nodes.left("b")], [99, 100]);
});

test("units are leased, also if a request leaves one out, and events name the policy", async () => {
  const tokens = fixedWindow({ limit: 10_000, window: "1h", unit: "tokens" });
  const nodes = createHybridNodes([HOUR, tokens]);
  for (const cost of [{}, { tokens: 30 }, {}]) {
    const [answer] = await checkOnAll(nodes, [of("k", cost)]);
    assert.deepEqual([answer!.allowed, answer!.source], [true, "lease"]);
  }
  await nodes.close();
  assert.deepEqual(new Set(nodes.events.map(({ policy }) => policy)), new Set(["api"]));
  const net = nodes.events.map(({ kind, units }) => (kind === "granted" ? units : -units));
  assert.equal(
    net.reduce((sum, units) => sum + units),
    3 + 30,
  );
});

for (const onStoreFailure of ["allow", "deny"] as const) {
  test(`if one server hangs, the other parts still count: ${onStoreFailure}`, async () => {
    const nodes = createHybridNodes([HOUR], { onStoreFailure }, { cluster: true });
    await nodes.check("a");
    nodes.store.set("hung", "b");
    const answer = nodes.limiter.check([of("a"), of("b")]);
    await nodes.timer.advanceMs(70);
    const { allowed, source } = await answer;
    assert.deepEqual([allowed, source], allowed ? [true, "fail-open"] : [false, "fail-closed"]);
    assert.equal(allowed, onStoreFailure === "allow");
    nodes.store.lose();
    await nodes.close();
    assert.equal(await nodes.left("a"), allowed ? 98 : 99);
  });
}

test("a list that has waited requests no further lease before the next check", async () => {
  const nodes = createHybridNodes([HOUR], { leaseFraction: 0 }, { asList: true });
  await nodes.check("k", 10);
  await nodes.timer.advanceMs(20);
  assert.deepEqual([nodes.asked, await nodes.left()], [2, 90]);
  await nodes.close();
});

for (const keys of [["a"], ["a", "b"]]) {
  for (const moment of ["before", "after"]) {
    test(`${keys.length} keys: new limits ${moment} a lease request do not cost later checks their lease`, async () => {
      const nodes = createHybridNodes([HOUR]);
      const { limiter, store, timer } = nodes;
      const list = keys.map((key) => of(key));
      await nodes.check("warm");
      store.set("hung");
      const old = limiter.check(list);
      if (moment === "after") await timer.advanceMs(6);
      limiter.setPolicy("api", { limits: [fixedWindow({ limit: 200, window: "1h" })] });
      const next = limiter.check(list);
      store.set("up");
      store.thaw();
      await timer.advanceMs(70);
      const answers = (await Promise.all([old, next])).map(({ limit, source }) => [limit, source]);
      assert.deepEqual(answers, [
        [100, keys.length === 1 ? "lease" : "store"],
        [200, "lease"],
      ]);
      await nodes.close();
      assert.equal(await nodes.left("a"), 98);
    });
  }
}

test("a list is not denied because a key is reset while it waits for another", async () => {
  const nodes = createHybridNodes([HOUR]);
  // The grant is smaller than the demand, so the lease of "a" backs off with 10 units left.
  await Promise.all([nodes.check("a", 90), nodes.check("a", 20)]);
  const answer = nodes.limiter.check([of("a"), of("b")]);
  await nodes.limiter.reset(of("a"));
  await nodes.timer.advanceMs(20);
  assert.equal((await answer).allowed, true);
  await nodes.close();
  assert.deepEqual([await nodes.left("a"), await nodes.left("b")], [99, 99]);
});
