// Overload: more calls arrive than the store can answer in time. They wait in the limiter's queue, or are shed: denied
// with the source "overload". That must neither lift a limit nor open the circuit, as an outage would.
//
// The store answers 20 calls in a millisecond of virtual time. The policy "api" allows 800 units (`FLOOD_LIMIT`) and
// blocks the key "bot"; "all" allows a million. As in the service, no call may wait beyond its timeout of 50 ms.
// `tally()` counts decisions by their source and whether they were allowed, as in "store true".

import assert from "node:assert/strict";
import { createLimiter, type Decision, type PolicyOptions } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { assertFloodIsLimited, createPacedStore, FLOOD_LIMIT } from "tidegate-test-support/flood";
import { test } from "vitest";
import { OVERLOADED } from "../../../../src/errors.ts";
import { createWarningTelemetry } from "../../../../src/runtime/warnings.ts";
import { settled } from "../../../support/manual-timer.ts";
import { CALLS, createPacedLimiter, limits, range, tally } from "../paced-limiter.ts";

/** The calls that a limiter sends to the store at once. Further ones wait, up to `MAX_WAITING`. */
const IN_FLIGHT = 500;
const MAX_WAITING = 10_000;
/** With longer timeouts more calls may be in flight, up to this number. */
const MAX_IN_FLIGHT = 2_500;
const TIMEOUT_MS = 50;

const checkWithCommonKey = CALLS["lists with a common key"]!;

const createPaced = (options: Partial<PolicyOptions> = {}, paced = createPacedStore()) =>
  createPacedLimiter(options, { paced, maxQueueMs: 0 });

type FloodSetup = Partial<PolicyOptions> & {
  readonly timeout?: number;
  readonly short: readonly string[];
};

const KINDS_OF_CALL = Object.keys(CALLS);
/** Each set-up is tried with every kind of call. Only the kinds in `short` run outside a release. */
const FLOOD_SETUPS: FloodSetup[] = [
  { coordination: "central", onStoreFailure: "allow", short: KINDS_OF_CALL },
  { coordination: "central", onStoreFailure: "deny", short: [] },
  { coordination: "central", onStoreFailure: "share", short: [] },
  { coordination: "hybrid", onStoreFailure: "allow", short: ["checks"] },
  { coordination: "hybrid", onStoreFailure: "deny", short: [] },
  { coordination: "hybrid", onStoreFailure: "share", short: [] },
  // The defaults of an application. Their longer timeouts let five times as many calls be in flight.
  { coordination: "central", onStoreFailure: "local", timeout: 250, short: ["checks"] },
  { coordination: "hybrid", onStoreFailure: "local", timeout: 500, short: [] },
];

for (const { short, ...setup } of FLOOD_SETUPS) {
  const { coordination, onStoreFailure, timeout = TIMEOUT_MS } = setup;
  // Under a longer timeout, it takes a longer flood to overload the store.
  const scale = timeout / TIMEOUT_MS;
  for (const [name, call] of Object.entries(CALLS)) {
    const tags = short.includes(name) ? [] : "release";
    test(`trap 32: a flood of ${name} gets its limit (${coordination}, ${onStoreFailure})`, {
      tags,
    }, async () => {
      const { paced, limiter, events } = createPacedLimiter(setup, {
        maxQueueMs: 0,
        limit: scale * FLOOD_LIMIT,
      });
      const ask = async (keys: readonly string[]) => {
        const decisions = await Promise.all(
          keys.map((key) => call(limiter, { policy: "api", key })),
        );
        return decisions.map(({ allowed }) => allowed);
      };

      await assertFloodIsLimited(paced, ask, { scale });
      assert.ok(events.shed > 0);
      assert.equal(events.opened, 0);
    });
  }
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`a lasting flood of new keys is denied in part, and is no outage (${coordination})`, {
    tags: "release",
  }, async () => {
    const { check, advanceMs, events } = createPaced({ coordination });
    const answers: Promise<Decision>[] = [];
    for (const ms of range(300)) {
      answers.push(...range(40).map((index) => check(`${ms} ${index}`)));
      await advanceMs(1);
    }
    await advanceMs(100);

    const { "overload false": shed, ...others } = await tally(answers);
    assert.deepEqual(Object.keys(others), ["store true"]);
    // The store can answer half of the 12,000, and wastes little of that on calls that have timed out.
    assert.ok(shed! > 4_000 && shed! < 6_600, `${shed} were shed`);
    assert.equal(events.opened, 0);
  });

  test(`if the store hangs, waiting calls are answered by onStoreFailure (${coordination})`, async () => {
    const { check, advanceMs, events } = createPaced({ coordination });
    const answers = range(6_000).map((index) => check(`${index}`));
    const answersPerMs = 0;
    await advanceMs(TIMEOUT_MS, answersPerMs);

    assert.deepEqual(await tally(answers), { "fail-open true": 6_000 });
    assert.equal(events.shed, 0);
  });
}

test("in a Cluster, shed lists take nothing from a common key, and quiet lists pass", async () => {
  const { paced, limiter, advanceMs } = createPaced({}, createPacedStore({ slots: 2 }));
  let allowedLists = 0;

  await assertFloodIsLimited(paced, (keys) =>
    Promise.all(
      keys.map(async (key) => {
        const { allowed } = await checkWithCommonKey(limiter, { policy: "api", key });
        if (allowed) allowedLists += 1;
        return allowed;
      }),
    ),
  );

  const common = limiter.peek({ policy: "all", key: "all" });
  await advanceMs(TIMEOUT_MS);
  assert.equal((await common).remaining, 1_000_000 - allowedLists);
});

// Which calls wait, and which are shed

test("blocks and cached denials answer at once while calls wait", async () => {
  const { check, limiter, advanceMs, calls } = createPaced();
  // The second check is denied, and the limiter caches that denial.
  const spent = [FLOOD_LIMIT, 1].map((cost) => limiter.check({ policy: "api", key: "ann", cost }));
  await advanceMs(1);
  await Promise.all(spent);

  for (const index of range(5_000)) check(`${index}`);
  assert.equal(calls.length, IN_FLIGHT);

  const checkList = (key: string) =>
    limiter.check(["all", "api"].map((policy) => ({ policy, key })));
  const answers = ["ann", "bot"].flatMap((key) => [check(key), checkList(key)]);

  // The store is not advanced. The cache denies "ann", and the block denies "bot".
  assert.deepEqual(await tally(answers), { "cache false": 2, "local false": 2 });
});

test("late answers to a burst are overload, and no outage", async () => {
  const { check, calls, advanceMs } = createPaced();
  const answers = range(2_000).flatMap((index) => [check(`${index}`), check("flooder")]);
  assert.equal(calls.length, IN_FLIGHT);
  const answersPerMs = 5;
  await advanceMs(TIMEOUT_MS, answersPerMs);

  // Of the 4,000 calls, the store answers 50 × 5 in time.
  assert.deepEqual(await tally(answers), { "store true": 250, "overload false": 3_750 });
});

test("with a long timeout too, a burst stays below the calls that Redis may have in flight", () => {
  const { store, clock, timer, calls } = createPacedStore();
  const limiter = createLimiter({
    store: wrapStore(store),
    clock,
    internal: { timer, maxQueueMs: 0 },
    policies: { api: { limits, timeout: "1s" } },
  });
  for (const index of range(12_000)) limiter.check({ policy: "api", key: `${index}` });
  assert.equal(calls.length, MAX_IN_FLIGHT);
});

test("a flood of a policy with a long timeout is no outage for one with a short timeout", async () => {
  const { check, advanceMs, events } = createPaced({ timeout: "1s" });
  const flood = range(3_000).map((index) => check(`${index}`));
  const others = range(10).map(() => check("eve", "all"));
  await advanceMs(200);

  assert.deepEqual(await tally(flood), { "store true": 3_000 });

  assert.deepEqual(await tally(others), { "store true": 10 });
  assert.equal(events.opened, 0);
});

test("if too many calls wait, those of the busiest key are denied at once", async () => {
  const { check } = createPaced();
  const shed: Decision[] = [];
  for (const index of range(15_000)) {
    const key = index % 4 === 0 ? `${index}` : "flooder";
    check(key).then((decision) => void shed.push(decision));
  }
  // The store is not advanced, so only the calls that are shed get an answer.
  await settled();

  assert.equal(shed.length, 15_000 - IN_FLIGHT - MAX_WAITING);
  const summaries = shed.map(
    ({ key, source, allowed, retryAfterMs }) => `${key} ${source} ${allowed} ${retryAfterMs}`,
  );
  assert.deepEqual(new Set(summaries), new Set(["flooder overload false 1000"]));
});

test("a call beyond the store's own bound is denied too", async () => {
  const { check, store } = createPaced();
  store.check = () => Promise.reject(OVERLOADED);

  assert.deepEqual(await tally([check("ann")]), { "overload false": 1 });
});

// Overload and other features

test("a shed list is denied under the key with the smallest limit", async () => {
  const { limiter, store } = createPaced();
  store.run = () => Promise.reject(OVERLOADED);
  const { policy, key } = await checkWithCommonKey(limiter, { policy: "api", key: "ann" });

  assert.deepEqual({ policy, key }, { policy: "api", key: "ann" });
});

test("a shadow policy allows the calls that are shed", async () => {
  const { check, advanceMs } = createPaced({ shadow: true });
  const answers = range(2_000).map(() => check("flooder"));
  await advanceMs(TIMEOUT_MS);

  assert.deepEqual(Object.keys(await tally(answers)), ["store true", "overload true"]);
});

test("a permit is released although its key is flooded", async () => {
  const { limiter, advanceMs } = createPaced();
  const request = { policy: "jobs", key: "flooder" };
  const reserving = limiter.reserve(request);
  await advanceMs(1);
  const permit = await reserving;
  for (const _ of range(5_000)) limiter.reserve(request);

  const released = limiter.settle(permit);
  await advanceMs(TIMEOUT_MS);

  assert.equal((await released).settled, true);
});

test("a cost that is reported afterwards is charged although its key is flooded", async () => {
  const { limiter, advanceMs } = createPaced();
  const request = { policy: "api", key: "flooder" };
  for (const _ of range(5_000)) limiter.peek(request);

  const charged = limiter.check({ ...request, cost: 700 }, { chargeDenied: true });
  await advanceMs(TIMEOUT_MS);

  assert.equal((await charged).remaining, FLOOD_LIMIT - 700);
});

test("costs that are reported afterwards all reach the store, even if they are shed", async () => {
  const { limiter, advanceMs } = createPaced({ onStoreFailure: "local" });
  const request = { policy: "api", key: "a" };

  const answers = range(3_000).map(() => limiter.check(request, { chargeDenied: true }));
  await advanceMs(10_000);
  const fromStore = (await Promise.all(answers)).filter(({ source }) => source === "store");
  assert.ok(fromStore.length < 2_000, `the store has answered ${fromStore.length}`);

  const usage = limiter.usage(request);
  await advanceMs(TIMEOUT_MS);
  assert.equal((await usage).limits[0]!.used, 3_000);
});

test("a refund that is shed rejects, and names the overload", async () => {
  const { limiter, advanceMs } = createPaced();
  const refunds = Promise.all(range(2_000).map(() => limiter.refund({ policy: "api", key: "a" })));
  const rejected = assert.rejects(refunds, { code: "STORE_UNAVAILABLE", message: /^overloaded/ });
  await advanceMs(TIMEOUT_MS);
  await rejected;
});

test("without telemetry, overload is a warning every ten seconds", () => {
  const codes: string[] = [];
  let nowUs = 0;
  const clock = { now: () => nowUs, steady: () => nowUs, steppedUs: 0 };
  const telemetry = createWarningTelemetry(clock, ({ code }) => void codes.push(code));

  for (const seconds of [0, 9, 10]) {
    nowUs = seconds * 1_000_000;
    telemetry.shed!();
  }

  // The warnings are those at 0 s and at 10 s.
  assert.deepEqual(codes, ["TIDEGATE_OVERLOADED", "TIDEGATE_OVERLOADED"]);
});
