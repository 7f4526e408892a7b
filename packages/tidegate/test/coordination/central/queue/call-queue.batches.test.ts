// The calls of an application queue while the store keeps answering. The timeout bounds the store's silence.
// Needs its own process: it measures the heap.
//
// `advanceMs(ms, rate)` lets the store answer `rate` calls in each millisecond: 20 by default, and 0 in a stall.

import assert from "node:assert/strict";
import { type Decision, fixedWindow } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { assertFloodIsLimited, createPacedStore, FLOOD_LIMIT } from "tidegate-test-support/flood";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { unavailable } from "../../../../src/errors.ts";
import { heapUsed, settledHeapUsed, withHeapLimit } from "../../../support/heap-used.ts";
import { CALLS, createPacedLimiter, range, tally } from "../paced-limiter.ts";

for (const coordination of ["central", "hybrid"] as const) {
  for (const [name, call] of Object.entries(CALLS)) {
    const tags = name === "checks" ? [] : "long";

    test(`a batch of ${name} outlasts the timeout, and is served (${coordination})`, {
      tags,
    }, async () => {
      const { limiter, advanceMs, events } = createPacedLimiter({
        coordination,
        onStoreFailure: "deny",
      });

      const answers = range(1_200).map((at) => call(limiter, { policy: "api", key: `${at}` }));
      await advanceMs(200, 8);

      assert.ok((await Promise.all(answers)).every(({ allowed }) => allowed));
      assert.deepEqual(events, { shed: 0, opened: 0 });
    });

    test(`trap 32: a flood of ${name} gets its limit (${coordination})`, { tags }, async () => {
      const { paced, limiter } = createPacedLimiter({ coordination });
      await assertFloodIsLimited(paced, (keys) =>
        Promise.all(keys.map(async (key) => (await call(limiter, { policy: "api", key })).allowed)),
      );
    });
  }

  test(`a batch waits through a stall, and a request beside it does not (${coordination})`, async () => {
    const { check, advanceMs } = createPacedLimiter({ coordination });
    const answers = range(2_000).map((at) => check(`${at}`));
    await advanceMs(20);

    await advanceMs(1, 0);
    const request = check("ann");
    await advanceMs(50, 0);
    assert.equal((await request).source, "fail-open");

    await advanceMs(250, 0);
    await advanceMs(100);
    assert.deepEqual(await tally(answers), { "store true": 2_000 });
  });

  test(`in a lasting outage, onStoreFailure decides a batch at its deadline (${coordination})`, async () => {
    const { check, advanceMs, timer } = createPacedLimiter({ coordination });
    const answers = range(2_000).map((at) => check(`${at}`));

    await advanceMs(100, 5);
    await timer.advanceMs(4_900);

    assert.deepEqual(await tally(answers), { "store true": 500, "fail-open true": 1_500 });
  });
}

test("a longer timeout does not take the wait away from a page of 1,000 checks", async () => {
  const { check, advanceMs } = createPacedLimiter({ timeout: 100 });
  const answers = range(1_000).map((at) => check(`${at}`));

  await advanceMs(300, 0);
  await advanceMs(100);

  assert.deepEqual(await tally(answers), { "store true": 1_000 });
});

test("if the store rejects calls, a batch risks them singly, and then waits for the circuit", async () => {
  const { check, advanceMs, store, events } = createPacedLimiter();
  const working = { check: store.check, ping: store.ping };
  const refuse = () => Promise.reject(unavailable("connection refused", "refused"));
  Object.assign(store, { check: refuse, ping: refuse });

  const answers = range(2_000).map((at) => check(`${at}`));
  await advanceMs(300);
  assert.ok(events.opened > 0);

  Object.assign(store, working);
  await advanceMs(700);
  assert.deepEqual(await tally(answers), { "fail-open true": 504, "store true": 1_496 });
});

test("a moment of silence lets no more than the limit of a key's backlog through", async () => {
  const { check, advanceMs } = createPacedLimiter();
  const answers = range(2_000).map(() => check("flooder"));

  await advanceMs(10);
  await advanceMs(52, 0);
  await advanceMs(100);

  assert.equal((await Promise.all(answers)).filter(({ allowed }) => allowed).length, FLOOD_LIMIT);
});

test("a request goes before a batch and before a flood", async () => {
  const { check, advanceMs } = createPacedLimiter();
  for (const at of range(3_000)) check(`${at}`);
  await advanceMs(1);

  let decision: Decision | undefined;
  check("ann").then((answer) => (decision = answer));
  await advanceMs(1);
  for (const _ of range(2_000)) check("flooder");
  await advanceMs(28);

  assert.equal(decision?.source, "store");
});

for (const method of ["extend", "settle"] as const) {
  test(`a later flood of new keys does not keep a permit from its call to ${method}`, async () => {
    const { check, limiter, advanceMs } = createPacedLimiter();
    const permit = limiter.reserve({ policy: "jobs", key: "ann" });
    await advanceMs(1);
    for (const at of range(600)) check(`${at}`);

    let isAnswered = false;
    limiter[method](await permit).then(() => (isAnswered = true));
    await advanceMs(1);
    for (const at of range(1_000)) check(`later ${at}`);
    await advanceMs(28);

    assert.ok(isAnswered);
  });
}

test("calls that get no turn in five seconds are denied, and never sent", async () => {
  const { check, advanceMs, timer, calls, events } = createPacedLimiter();
  const answers = range(6_000).map((at) => check(`${at}`));

  let sent = 0;
  for (const _ of range(250)) {
    sent += Math.min(calls.length, 22);
    await advanceMs(1, 22);
    await timer.advanceMs(19);
  }

  assert.deepEqual(await tally(answers), { "store true": sent, "overload false": 6_000 - sent });
  // Sending stops after four seconds.
  assert.ok(sent > 4_400, `${sent}`);
  assert.equal(calls.length, 0);
  assert.equal(timer.size, 0);
  assert.equal(events.opened, 0);
});

test("a denial after a long wait answers the rest of a flood from the cache", async () => {
  const { check, advanceMs } = createPacedLimiter({
    limits: [fixedWindow({ limit: 1, window: "1h" })],
  });
  for (const at of range(1_500)) check(`${at}`);

  const flood = range(1_000).map(() => check("flooder"));
  await advanceMs(2_100, 1);

  assert.ok((await tally(flood))["cache false"]! >= 500);
});

test("a lost call keeps its timeout, although a busy store answers later ones", async () => {
  const { check, advanceMs, calls } = createPacedLimiter();
  let decision: Decision | undefined;
  check("lost").then((answer) => (decision = answer));
  calls.pop();

  await advanceMs(1);
  for (const at of range(2_000)) check(`${at}`);
  await advanceMs(50);

  assert.equal(decision?.source, "fail-open");
});

test("a call that has queued is not lost if the store answers out of order", async () => {
  const { check, advanceMs, calls } = createPacedLimiter();
  const answers = range(2_000).map((at) => check(`${at}`));
  await advanceMs(15);

  const slow = calls.pop()!;
  await advanceMs(40);
  slow();
  await advanceMs(60);

  assert.deepEqual(await tally(answers), { "store true": 2_000 });
});

test("close() lets a batch finish", async () => {
  const { check, limiter, advanceMs, calls } = createPacedLimiter();
  const answers = range(2_000).map((at) => check(`${at}`));

  const callsAtClose = limiter.close().then(() => calls.length);
  await advanceMs(110);

  assert.deepEqual(await tally(answers), { "store true": 2_000 });
  assert.equal(await callsAtClose, 0);
});

test("in a Cluster, denied lists return their units before further checks are sent", async () => {
  const { limiter, advanceMs, calls } = createPacedLimiter(
    {},
    { paced: createPacedStore({ slots: 2 }) },
  );
  for (const _ of range(sized(3_000, 1_000)))
    CALLS["lists with a common key"]!(limiter, { policy: "api", key: "flooder" });

  while (calls.length > 0) {
    assert.ok(calls.length <= 250, `${calls.length} commands are in flight`);
    await advanceMs(1, 100);
  }

  const common = limiter.peek({ policy: "all", key: "all" });
  await advanceMs(1);
  assert.equal((await common).remaining, 1_000_000 - FLOOD_LIMIT);
});

for (const name of ["checks", "lists with a new key each", "reservations"]) {
  test(`trap 38: waiting ${name} take a quarter of the heap at most`, {
    tags: "long",
  }, async () => {
    const { limiter, events, seen, stopPacing } = createPacedLimiter();
    const call = (key: string) => CALLS[name]!(limiter, { policy: "api", key });
    for (const at of range(100)) call(`in flight ${at}`);
    const before = await settledHeapUsed();

    withHeapLimit(40e6, () => {
      for (const at of range(20_000)) call(`user:${at}`);
    });
    assert.ok(events.shed > 0);

    // The test's store remembers every key, which is not the limiter's memory.
    seen.clear();
    // The test runner tracks every promise, and frees settled ones a little later.
    await eventually(
      () => assert.ok(heapUsed() - before < 10e6, `${heapUsed() - before} bytes`),
      5_000,
    );
    stopPacing();
    await limiter.close();
  });
}
