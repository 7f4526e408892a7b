// The limiter keeps a window of 500 checks in flight to a store, and queues the others. More than 500 calls from one
// tick are a batch. A batch may wait beyond its timeout of 50 ms, up to a deadline of 5 s, even if the store stalls.
//
// `advanceMs(ms, rate)` lets the store answer `rate` calls in each millisecond, by default 20. `calls` has a function
// for each call in flight, which answers it. `tally` counts decisions as "SOURCE ALLOWED".

import assert from "node:assert/strict";
import { type Decision, fixedWindow } from "tidegate";
import { assertFloodIsLimited, createPacedStore, FLOOD_LIMIT } from "tidegate-test-support/flood";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { unavailable } from "../../../../src/errors.ts";
import { CALLS, createPacedLimiter, range, tally } from "../paced-limiter.ts";

/** The rate of a store that answers nothing. */
const STALLED = 0;
const TIMEOUT_MS = 50;
const IN_FLIGHT = 500;
/** The store needs 25 ms for the calls in flight, and a moment more for the first one that waits. */
const NEXT_TURN_MS = IN_FLIGHT / 20 + 3;

/** Sends one check for each of `count` different keys, all in one tick. */
function checkKeys(check: (key: string) => Promise<Decision>, count: number) {
  return range(count).map((index) => check(`${index}`));
}

for (const coordination of ["central", "hybrid"] as const) {
  for (const [name, call] of Object.entries(CALLS)) {
    const tags = name === "checks" ? [] : "release";

    test(`a batch of ${name} outlasts the timeout, and is served (${coordination})`, {
      tags,
    }, async () => {
      const { limiter, advanceMs, events } = createPacedLimiter({
        coordination,
        onStoreFailure: "deny",
      });

      const answers = range(1_200).map((index) =>
        call(limiter, { policy: "api", key: `${index}` }),
      );

      // At 8 calls a millisecond, the batch needs 150 ms, or three timeouts.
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
    const answers = checkKeys(check, 2_000);
    await advanceMs(20);

    await advanceMs(1, STALLED);
    const request = check("ann");
    await advanceMs(TIMEOUT_MS, STALLED);
    assert.equal((await request).source, "fail-open");

    await advanceMs(250, STALLED);
    await advanceMs(100);
    assert.deepEqual(await tally(answers), { "store true": 2_000 });
  });

  test(`in a lasting outage, onStoreFailure decides a batch at its deadline (${coordination})`, async () => {
    const { check, advanceMs, timer } = createPacedLimiter({ coordination });
    const answers = checkKeys(check, 2_000);

    // The store answers 100 × 5 calls, and is then silent until the deadline.
    await advanceMs(100, 5);
    await timer.advanceMs(4_900);

    assert.deepEqual(await tally(answers), { "store true": 500, "fail-open true": 1_500 });
  });
}

test("1,000 checks wait through a stall as a batch, also with a longer timeout", async () => {
  const { check, advanceMs } = createPacedLimiter({ timeout: 100 });
  const answers = checkKeys(check, 1_000);

  await advanceMs(300, STALLED);
  await advanceMs(100);

  assert.deepEqual(await tally(answers), { "store true": 1_000 });
});

test("if the store rejects calls, a batch sends one at a time, and waits once the circuit is open", async () => {
  const { check, advanceMs, store, events } = createPacedLimiter();
  const working = { check: store.check, ping: store.ping };
  const refuse = () => Promise.reject(unavailable("connection refused", "refused"));
  Object.assign(store, { check: refuse, ping: refuse });

  const answers = checkKeys(check, 2_000);
  await advanceMs(300);
  assert.ok(events.opened > 0);

  Object.assign(store, working);
  await advanceMs(700);

  // The first window of 500 fails, and then 4 single calls: five failed attempts open the circuit.
  const failed = IN_FLIGHT + 4;
  assert.deepEqual(await tally(answers), {
    "fail-open true": failed,
    "store true": 2_000 - failed,
  });
});

test("a moment of silence lets no more than the limit of a key's backlog through", async () => {
  const { check, advanceMs } = createPacedLimiter();
  const answers = range(2_000).map(() => check("flooder"));

  await advanceMs(10);
  await advanceMs(TIMEOUT_MS + 2, STALLED);
  await advanceMs(100);

  assert.equal((await Promise.all(answers)).filter(({ allowed }) => allowed).length, FLOOD_LIMIT);
});

// The order of waiting calls

test("a request goes before a batch and before a flood", async () => {
  const { check, advanceMs } = createPacedLimiter();
  checkKeys(check, 3_000);
  await advanceMs(1);

  let decision: Decision | undefined;
  check("ann").then((answer) => (decision = answer));
  await advanceMs(1);
  for (const _ of range(2_000)) check("flooder");
  await advanceMs(NEXT_TURN_MS);

  assert.equal(decision?.source, "store");
});

for (const method of ["extend", "settle"] as const) {
  test(`a later flood of new keys does not keep a permit from its call to ${method}`, async () => {
    const { check, limiter, advanceMs } = createPacedLimiter();
    const permit = limiter.reserve({ policy: "jobs", key: "ann" });
    await advanceMs(1);
    checkKeys(check, 600);

    let isAnswered = false;
    limiter[method](await permit).then(() => (isAnswered = true));
    await advanceMs(1);
    for (const index of range(1_000)) check(`later ${index}`);
    await advanceMs(NEXT_TURN_MS);

    assert.ok(isAnswered);
  });
}

// Long waits and lost calls

test("calls that get no turn in five seconds are denied, and never sent", async () => {
  const { check, advanceMs, timer, calls, events } = createPacedLimiter();
  const answers = checkKeys(check, 6_000);

  const roundMs = 20;
  const answersPerRound = 22;
  let sent = 0;
  for (const _ of range(5_000 / roundMs)) {
    sent += Math.min(calls.length, answersPerRound);
    await advanceMs(1, answersPerRound);
    await timer.advanceMs(roundMs - 1);
  }

  assert.deepEqual(await tally(answers), { "store true": sent, "overload false": 6_000 - sent });
  assert.ok(
    sent > (4_000 / roundMs) * answersPerRound,
    `only ${sent} were sent in the first four seconds`,
  );
  assert.equal(calls.length, 0);
  assert.equal(timer.size, 0);
  assert.equal(events.opened, 0);
});

test("a denial after a long wait answers the rest of a flood from the cache", async () => {
  const { check, advanceMs } = createPacedLimiter({
    limits: [fixedWindow({ limit: 1, window: "1h" })],
  });
  checkKeys(check, 1_500);

  const flood = range(1_000).map(() => check("flooder"));
  await advanceMs(2_100, 1);

  assert.ok((await tally(flood))["cache false"]! >= 500);
});

test("a lost call keeps its timeout, although a busy store answers later ones", async () => {
  const { check, advanceMs, calls } = createPacedLimiter();
  let decision: Decision | undefined;
  check("lost").then((answer) => (decision = answer));

  // The store will never answer this call.
  calls.pop();

  await advanceMs(1);
  checkKeys(check, 2_000);
  await advanceMs(TIMEOUT_MS);

  assert.equal(decision?.source, "fail-open");
});

test("a call that has queued is not lost if the store answers out of order", async () => {
  const { check, advanceMs, calls } = createPacedLimiter();
  const answers = checkKeys(check, 2_000);
  await advanceMs(15);

  // Holds one call back for 40 ms, while later ones are answered.
  const slow = calls.pop()!;
  await advanceMs(40);
  slow();
  await advanceMs(60);

  assert.deepEqual(await tally(answers), { "store true": 2_000 });
});

test("close() lets a batch finish", async () => {
  const { check, limiter, advanceMs, calls } = createPacedLimiter();
  const answers = checkKeys(check, 2_000);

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
