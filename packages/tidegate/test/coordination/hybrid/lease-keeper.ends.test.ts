// Leases that end: by time, however the wall clock goes; with nobody asking for more; with checks that wait for one.

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Clock,
  createLimiter,
  fixedWindow,
  type PolicyOptions,
  type Store,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createFaultyStore } from "../../support/faulty-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";

function createNode(
  policy: PolicyOptions,
  store: Store,
  clock: Clock & { setUs(us: number): void },
) {
  const timer = createManualTimer({ ...createManualClock(), ...clock });
  const options = {
    policies: { api: policy },
    store,
    clock,
    internal: { timer, rareRequests: 0 },
    coordination: "hybrid",
  } as const;
  const limiter = createLimiter(options);
  return { limiter, timer, check: (cost = 1) => limiter.check({ policy: "api", key: "k", cost }) };
}

test("a wall clock that is stepped back does not extend a lease into the next window", async () => {
  const time = createManualClock();
  let aheadUs = 0;
  const clock = { ...time, now: () => time.now() + aheadUs, steady: time.now };
  const limits = [fixedWindow({ limit: 8, window: "1s" })];
  const node = createNode({ limits, leaseFraction: 1 }, wrapStore(createSharedStore(time)), clock);
  assert.equal((await node.check()).allowed, true);
  time.advanceMs(900);
  aheadUs = -500_000;
  time.advanceMs(100);
  const decisions = await Promise.all(Array.from({ length: 16 }, () => node.check()));
  assert.equal(decisions.filter(({ allowed }) => allowed).length, 8);
});

test("the same holds for a clock without durations, whose steps back are ignored", async () => {
  const time = createManualClock();
  let aheadUs = 0;
  const clock = { ...time, now: () => time.now() + aheadUs };
  const limits = [fixedWindow({ limit: 8, window: "1s" })];
  const node = createNode({ limits, leaseFraction: 1 }, wrapStore(createSharedStore(time)), clock);
  assert.equal((await node.check()).allowed, true);
  time.advanceMs(900);
  assert.equal((await node.check()).allowed, true);
  aheadUs = -500_000;
  assert.equal((await node.check()).allowed, true);
  time.advanceMs(100);
  const decisions = await Promise.all(Array.from({ length: 16 }, () => node.check()));
  assert.equal(decisions.filter(({ allowed }) => allowed).length, 8);
});

test("an idle lease is returned, even if it lasts longer than the interval between sweeps", async () => {
  const clock = createManualClock();
  const limits = [fixedWindow({ limit: 100, window: "1h" })];
  const store = createSharedStore(clock);
  const node = createNode({ limits, syncInterval: "1s" }, wrapStore(store), clock);
  await node.check();
  await node.timer.advanceMs(5_000);
  const central = createLimiter({ policies: { api: { limits } }, store: wrapStore(store) });
  assert.equal((await central.peek({ policy: "api", key: "k" })).remaining, 99);
});

test("checks that exceed the limit are denied by the current grant, without a wait for the next", async () => {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const node = createNode(
    { limits: [tokenBucket({ capacity: 9, refill: "9/s" })] },
    wrapStore(store),
    clock,
  );
  const decisions = await Promise.all(Array.from({ length: 30 }, () => node.check()));
  assert.equal(decisions.filter(({ allowed }) => allowed).length, 9);
  assert.equal(store.works.length, 1);
});

test("waiting checks are answered even if a window is shorter than the round trip", async () => {
  const clock = createManualClock();
  const faulty = createFaultyStore(clock);
  const limits = [fixedWindow({ limit: 8, window: "2ms" })];
  const node = createNode({ limits, timeout: "500ms" }, wrapStore(faulty), clock);
  faulty.set("hung");
  let source: string | undefined;
  void node.check().then((decision) => {
    source = decision.source;
  });
  for (let n = 0; n < 5; n += 1) {
    await node.timer.advanceMs(6);
    faulty.thaw();
    clock.advanceMs(3);
    await settled();
  }
  assert.equal(source, "store");
});

for (const end of ["the limits change", "the limiter is closed"]) {
  test(`a check that waits for the next lease is answered if ${end}`, async () => {
    const clock = createManualClock();
    const faulty = createFaultyStore(clock);
    const policy = { limits: [fixedWindow({ limit: 8, window: "1h" })], leaseFraction: 0 };
    const { limiter, timer, check } = createNode(policy, wrapStore(faulty), clock);
    faulty.set("hung");
    const checks = [check()];
    await settled();
    checks.push(check(3));
    if (end === "the limits change") {
      limiter.setPolicy("api", { ...policy, limits: [fixedWindow({ limit: 9, window: "1h" })] });
      checks.push(check(2));
    } else void limiter.close();
    faulty.set("up");
    faulty.thaw();
    let answered = 0;
    for (const one of checks) {
      void one.then(({ allowed, source }) => {
        if (allowed && source === "lease") answered += 1;
      });
    }
    await timer.advanceMs(20);
    assert.equal(answered, checks.length);
  });
}

test("a node that drops idle keys still remembers an incomplete grant", async () => {
  const clock = createManualClock();
  const limits = [fixedWindow({ limit: 10, window: "1h" })];
  const store = createSharedStore(clock);
  const node = createNode({ limits, leaseFraction: 0 }, wrapStore(store), clock);
  await node.check();
  const central = createLimiter({ policies: { api: { limits } }, store: wrapStore(store) });
  await central.check({ policy: "api", key: "k", cost: 9 });
  await node.timer.advanceMs(950);
  assert.equal((await node.check()).allowed, false);
  await node.timer.advanceMs(400);
  const asked = store.works.length;
  assert.equal((await node.check()).source, "lease");
  assert.equal(store.works.length, asked);
});
