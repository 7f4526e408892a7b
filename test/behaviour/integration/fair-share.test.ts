// The calls of a fair share, in memory and on Redis. Its shares under load are in the library's own tests.

import assert from "node:assert/strict";
import { it } from "node:test";
import { fairShare, fixedWindow, type Limiter, type PolicyOptions } from "tidegate";
import { inEveryWorld } from "../traps/worlds.ts";

const SHARE = fairShare({ capacity: 1_000, refill: "10/s" });
const of = (key: string, cost = 1) => ({ policy: "api", key, cost });

/** Returns the units in use of the common bucket, from the time until it is full. */
async function used(limiter: Limiter): Promise<number> {
  return (await limiter.peek(of("somebody", 0))).resetAfterMs / 100;
}

/** Checks until the key is denied. Returns the allowed units. */
async function flood(limiter: Limiter, key: string, cost = 10): Promise<number> {
  let units = 0;
  while ((await limiter.check(of(key, cost))).allowed) units += cost;
  return units;
}

inEveryWorld("a fair share", (world) => {
  const open = (more?: Partial<PolicyOptions>) => world.open({ api: { limits: [SHARE], ...more } });

  it("a flooding key leaves about half of the bucket, and a newcomer is allowed at once", async () => {
    const limiter = open();
    assert.equal(await flood(limiter, "ann"), 450);
    assert.equal((await limiter.check(of("bob", 400))).allowed, true);
    assert.equal(await used(limiter), 850);
  });

  it("the keys of a list do not pass the limit together", async () => {
    const limiter = open();
    await limiter.check(of("cy", 200));
    assert.equal((await limiter.check([of("ann", 500), of("bob", 400)])).retryAfterMs, 10_000);
    assert.equal((await limiter.check([of("ann", 500), of("bob", 501)])).retryAfterMs, null);
    assert.equal(await used(limiter), 200);
    // No denial of the list is cached for a key alone.
    assert.equal((await limiter.check(of("bob", 501))).allowed, true);
    assert.equal((await limiter.check([of("dee", 100), of("eve", 199)])).allowed, true);
    assert.equal(await used(limiter), 1_000);
  });

  it("another limit that denies takes nothing from the bucket", async () => {
    const limiter = open({ limits: [SHARE, fixedWindow({ name: "own", limit: 5, window: "1d" })] });
    assert.equal((await limiter.check(of("ann", 5))).allowed, true);
    assert.equal((await limiter.check(of("ann", 5))).limitName, "own");
    assert.equal((await limiter.check(of("bob", 5))).allowed, true);
    const { limits } = await limiter.peek(of("ann"));
    assert.equal(limits[0]!.resetAfterMs, 1_000);
  });

  it("no plan, request or override leaves the bucket", async () => {
    const own = [fixedWindow({ name: "own", limit: 500, window: "1d" })];
    const limiter = open({
      limits: [{ ...SHARE, name: "all" }],
      plans: { own },
      overrides: [
        { key: "cy", limits: own, only: true },
        { key: "dee", limits: [{ ...own[0]!, name: "all" }] },
      ],
    });
    await limiter.check({ ...of("ann", 1), plan: "own" });
    await limiter.check({ ...of("bob", 2), limits: own });
    await limiter.check(of("cy", 4));
    await limiter.check(of("dee", 8));
    assert.equal(await used(limiter), 15);
  });

  it("an override replaces a plan's fair share of any name, and else keeps it", async () => {
    const limiter = open({
      limits: [{ ...SHARE, name: "all" }],
      plans: { gold: [fairShare({ name: "gold", weight: 4 })] },
      overrides: [
        { key: "ann", limits: [fairShare({})] },
        { key: "bob", limits: [fixedWindow({ name: "day", limit: 500, window: "1d" })] },
      ],
    });
    const left = async (key: string) =>
      (await limiter.peek({ ...of(key), plan: "gold" })).limits[0]!.remaining;
    await limiter.check(of("cy", 800));
    assert.equal(await left("ann"), (await limiter.peek(of("dee"))).remaining);
    assert.equal(await left("bob"), await left("dee"));
    assert.ok((await left("bob")) > (await left("ann")));
  });

  it("a request without the guarantee does not renew it", async () => {
    const limiter = open({ plans: { vip: [fairShare({ guaranteed: "1/s" })] } });
    const vip = { ...of("ann", 25), plan: "vip" };
    await limiter.check(vip);
    await limiter.check(of("ann"));
    await limiter.check(of("bob", 724));
    assert.equal((await limiter.check(vip)).allowed, false);
  });

  it("a key pays for all of a cost that exceeds the bucket's largest debt", async () => {
    const limiter = open();
    const ann = await limiter.reserve(of("ann"));
    await limiter.settle(await limiter.reserve(of("bob")), 5_000);
    await limiter.settle(ann, 5_000);
    assert.equal(await used(limiter), 2_000);
    await world.pass(150_000);
    assert.equal((await limiter.check(of("ann"))).allowed, false);
    assert.equal((await limiter.check(of("cy"))).allowed, true);
  });

  it("a reset ends the debt of a key, and refills nothing", async () => {
    const limiter = open();
    const units = await flood(limiter, "ann");
    await limiter.reset({ policy: "api", key: "ann" });
    assert.equal(await used(limiter), units);
    assert.equal((await limiter.check(of("ann", 10))).allowed, true);
  });

  it("a block stops one key, also for its other limits", async () => {
    const own = fixedWindow({ limit: 5, window: "1s" });
    const limiter = open({
      limits: [SHARE, own],
      plans: { shared: [fairShare({})] },
      blockFor: "1m",
    });
    await flood(limiter, "ann", 5);
    await world.pass(2_000);
    assert.equal((await limiter.check({ ...of("ann"), plan: "shared" })).limitName, "blocked");
    assert.equal((await limiter.check(of("bob"))).allowed, true);
  });

  it("a settlement moves the bucket and the key's lead", async () => {
    const limiter = open();
    await limiter.check(of("cy", 100));
    const [ann, bob] = [await limiter.reserve(of("ann", 50)), await limiter.reserve(of("bob", 50))];
    await limiter.settle(ann, 1);
    await limiter.settle(bob, 700);
    assert.equal(await used(limiter), 801);
    assert.equal((await limiter.check(of("bob"))).allowed, false);
    assert.equal((await limiter.check(of("ann"))).allowed, true);
  });

  it("a settlement gives back only the units that have not returned by themselves", async () => {
    const limiter = open();
    const estimate = await limiter.reserve(of("ann", 500), { ttl: "10m" });
    await world.pass(40_000);
    await limiter.check(of("bob", 800));
    await limiter.settle(estimate, 0);
    assert.equal(await used(limiter), 800);
  });

  it("a key cannot refund the units of others", async () => {
    const limiter = open();
    await limiter.check(of("ann", 600));
    await limiter.check(of("bob", 30));
    await limiter.refund(of("cy", 600));
    await limiter.refund(of("bob", 600));
    assert.equal(await used(limiter), 600);
  });

  it("a refund under an id reaches the fair share and the other limits, once", async () => {
    const limiter = open({ limits: [SHARE, fixedWindow({ limit: 50, window: "1d" })] });
    await limiter.check(of("ann", 30));
    for (const _ of [1, 2]) await limiter.refund(of("ann", 10), { id: "one" });
    const [share, own] = (await limiter.peek(of("ann"))).limits;
    assert.deepEqual([share!.resetAfterMs, own!.remaining], [2_000, 30]);
  });

  it("a decision has the name of the policy", async () => {
    assert.equal((await open().check(of("ann"))).policy, "api");
  });

  it("a changed capacity, rate or name keeps the units in use", async () => {
    const limiter = open();
    await limiter.check(of("ann", 600));
    limiter.setPolicy("api", {
      limits: [fairShare({ name: "all", capacity: 700, refill: "5/s" })],
    });
    assert.equal((await limiter.check(of("bob", 101))).retryAfterMs, 200);
    assert.equal((await limiter.check(of("bob", 100))).allowed, true);
  });

  it("a guarantee finds its reserve after new keys have taken all that they could", async () => {
    const limiter = open({
      overrides: [{ key: "vip", limits: [fairShare({ guaranteed: "10/s" })] }],
    });
    await limiter.check(of("vip", 10));
    for (let key = 0; key < 30; key += 1) await limiter.check(of(`new-${key}`, 37));
    assert.equal(await used(limiter), 750);
    assert.equal(await flood(limiter, "vip"), 240);
  });

  it("a peek does not begin the reserve, and a denial does", async () => {
    const limiter = open({ plans: { vip: [fairShare({ guaranteed: "1/s" })] } });
    await limiter.check(of("ann", 800));
    await limiter.peek({ ...of("vip"), plan: "vip" });
    assert.equal((await limiter.check(of("bob"))).allowed, true);
    assert.equal((await limiter.check({ ...of("vip", 500), plan: "vip" })).allowed, false);
    assert.equal((await limiter.check(of("cy"))).allowed, false);
  });

  it("a step back of the clock frees no unit, and locks no key out", async () => {
    const limiter = open();
    await limiter.check(of("ann", 1_000));
    await world.pass(-3_600_000);
    assert.equal((await limiter.check(of("bob", 10))).retryAfterMs, 1_000);
    await world.pass(1_000);
    assert.equal((await limiter.check(of("bob", 10))).allowed, true);
  });

  it("the totals start anew before they become inexact", async () => {
    const limiter = open({ limits: [fairShare({ capacity: 1e9, refill: "1000000/ms" })] });
    await limiter.check(of("ann", 1e9));
    // The bucket is never full, and more than 2^53 fractions of a unit pass.
    for (let step = 0; step < 200; step += 1) {
      await world.pass(900);
      assert.equal((await limiter.check(of(`over-${step}`, 9e8 + 1))).retryAfterMs, 1);
      assert.equal((await limiter.check(of(`key-${step}`, 9e8))).allowed, true);
    }
  });
});
