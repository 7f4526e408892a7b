// Checks and peeks while the shared store hangs, fails, stays down, and comes back. If the store gives no answer,
// `onStoreFailure` decides: "allow" and "deny" count nothing, and "share" counts in memory.
//
// Unless a test sets its own, each policy allows 10 units an hour and is named after its `onStoreFailure`. Two nodes
// share the store, so a share is 5. The timeout is 50 ms, and the first probe follows 50 ms after `goDown()` has opened
// the circuit. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import {
  ANSWERS,
  allowedBy,
  brief,
  createGuardedLimiter,
  deniedBy,
  limits,
  POLICIES,
  startGuardedLimiter,
} from "./guarded-limiter.ts";

/** What each policy answers for one unit of an unused key. Until a probe is planned, "deny" suggests a second. */
const FAILURE_ANSWER = {
  allow: allowedBy("fail-open", { remaining: 10 }),
  deny: deniedBy("fail-closed", { remaining: 0, retryAfterMs: 1_000 }),
  share: allowedBy("fallback", { remaining: 4 }),
} as const;

test("the store decides while it answers", async () => {
  const { limiter, store, timer } = await startGuardedLimiter();

  for (const policy of ANSWERS) {
    const request = { policy, key: "k" };
    assert.deepEqual(brief(await limiter.check(request)), allowedBy("store", { remaining: 9 }));
    assert.deepEqual(brief(await limiter.peek(request)), allowedBy("store", { remaining: 9 }));
  }

  // The first call was the announcement of this node.
  assert.deepEqual(store.calls.slice(1, 3), ["check", "peek"]);
  assert.equal(timer.size, 1, "the next announcement");
});

// What holds under each failure policy

for (const policy of ANSWERS) {
  const request = { policy, key: "k" };

  test(`${policy}: a hanging store is replaced at the timeout, not before`, async () => {
    const { limiter, store, timer, expire } = await startGuardedLimiter();
    store.set("hung");

    let answered = 0;
    const calls = [limiter.check(request), limiter.check([{ ...request, key: "l" }])];
    for (const call of calls) void call.then(() => (answered += 1));

    await timer.advanceMs(49);
    assert.equal(answered, 0);

    await expire();
    for (const call of calls) assert.deepEqual(brief(await call), FAILURE_ANSWER[policy]);
  });

  test(`${policy}: a store that reports a failure is replaced at once, in every call`, async () => {
    const { limiter, store } = await startGuardedLimiter();
    store.set("down");

    // A peek takes nothing, so the whole share remains.
    const peeked =
      policy === "share" ? allowedBy("fallback", { remaining: 5 }) : FAILURE_ANSWER[policy];
    const status = await limiter.peek(request);
    assert.deepEqual(brief(status), peeked);
    assert.deepEqual(status.limits, []);
    await assert.rejects(limiter.usage(request), { code: "STORE_UNAVAILABLE" });

    assert.deepEqual(brief(await limiter.check(request)), FAILURE_ANSWER[policy]);

    // Each further kind of call gets an unused key, so that all have the same answer.
    const [ofBatch] = await limiter.checkEach([{ ...request, key: "a" }]);
    assert.deepEqual(brief(ofBatch!), FAILURE_ANSWER[policy]);
    const withId = await limiter.check({ ...request, key: "b" }, { id: "i" });
    assert.deepEqual(brief(withId), FAILURE_ANSWER[policy]);
    const ofList = await limiter.check([{ ...request, key: "c" }]);
    assert.deepEqual(brief(ofList), FAILURE_ANSWER[policy]);
    const reservation = await limiter.reserve({ ...request, key: "d" });
    assert.deepEqual(brief(reservation), FAILURE_ANSWER[policy]);
    const scheduled = await limiter.schedule({ ...request, key: "e" }, undefined, { maxWait: 0 });
    assert.deepEqual(brief(scheduled), FAILURE_ANSWER[policy]);
  });

  test(`${policy}: an unavailable store is not called until a probe succeeds`, async () => {
    const { limiter, store, timer, goDown } = await startGuardedLimiter();
    await goDown();
    const callsBefore = store.calls.length;

    // A denial lasts until the first probe.
    const expected =
      policy === "deny" ? { ...FAILURE_ANSWER.deny, retryAfterMs: 50 } : FAILURE_ANSWER[policy];
    assert.deepEqual(brief(await limiter.check(request)), expected);
    assert.equal(store.calls.length, callsBefore);

    store.set("up");
    await timer.advanceMs(49);
    assert.equal(store.calls.length, callsBefore);

    await timer.advanceMs(1);
    assert.equal(store.calls.at(-1), "ping");
    // A share hands its unit back.
    const remaining = policy === "share" ? 8 : 9;
    assert.deepEqual(brief(await limiter.check(request)), allowedBy("store", { remaining }));
  });

  test(`${policy}: a cost above the limit is never allowed, and a cost of 0 always`, async () => {
    const { limiter, store } = await startGuardedLimiter();
    store.set("down");

    const aboveLimit = await limiter.check({ ...request, cost: 11 });
    assert.partialDeepStrictEqual(aboveLimit, { allowed: false, retryAfterMs: null });

    const costless = await limiter.check({ ...request, cost: 0 });
    assert.partialDeepStrictEqual(costless, { allowed: true, retryAfterMs: 0 });
  });

  test(`${policy}: unlimited and blocked keys, shadow policies and soft limits work without the store`, async () => {
    const overrides = [
      { key: "vip", unlimited: true },
      { key: "bad", blocked: true },
      { key: "more", limits: [fixedWindow({ limit: 100, window: "1h" })] },
    ];
    const { limiter, store } = await startGuardedLimiter({
      api: { limits, onStoreFailure: policy, overrides },
      shadow: { limits, onStoreFailure: policy, shadow: true },
      soft: {
        limits: [fixedWindow({ limit: 1, window: "1h", soft: true })],
        onStoreFailure: policy,
      },
    });
    store.set("down");
    const check = async (name: string, key: string, cost = 1) => {
      return limiter.check({ policy: name, key, cost });
    };

    assert.equal((await check("api", "vip")).source, "local");
    assert.equal((await check("api", "bad")).source, "local");
    assert.equal((await check("api", "bad")).allowed, false);
    assert.equal((await check("api", "more", 11)).allowed, policy !== "deny");

    const shadow = await check("shadow", "k", 11);
    assert.partialDeepStrictEqual(shadow, { allowed: true, shadow: true });
    assert.equal((await check("soft", "k", 5)).allowed, policy !== "deny");
  });
}

// The course of an outage

test("deny returns the time of the next probe, for each step of the backoff", async () => {
  const { limiter, timer, goDown } = createGuardedLimiter();
  await goDown();

  for (const untilProbeMs of [50, 100, 200, 250, 250]) {
    const { retryAfterMs } = await limiter.check({ policy: "deny", key: "k" });
    assert.equal(retryAfterMs, untilProbeMs);
    await timer.advanceMs(untilProbeMs);
  }
});

test("requests that the failure policy allows are not counted in the store afterwards", async () => {
  const { limiter, goDown, comeBack } = createGuardedLimiter();
  await goDown();

  for (let time = 0; time < 20; time += 1) await limiter.check({ policy: "allow", key: "k" });
  await comeBack();

  const { remaining } = await limiter.check({ policy: "allow", key: "k" });
  assert.equal(remaining, 9);
});

test("each outage shares out only what the previous ones have left, within the window", async () => {
  const { limiter, clock, goDown, comeBack } = await startGuardedLimiter();
  const takeAll = async () => {
    let allowed = 0;
    while ((await limiter.check({ policy: "share", key: "k" })).allowed) allowed += 1;
    return allowed;
  };

  await goDown();
  assert.equal(await takeAll(), 5);

  // Two nodes divide what is left of 10.
  for (const share of [2, 1, 1, 1, 0]) {
    await comeBack();
    await goDown();
    assert.equal(await takeAll(), share);
  }

  clock.advanceMs(3_600_000);
  assert.equal(await takeAll(), 5);
});

test("the circuit reports each change with node, timeout, state and reason", async () => {
  const { changes, goDown, timer, comeBack } = createGuardedLimiter();

  await goDown();

  // The first probe fails, and the second one succeeds.
  await timer.advanceMs(50);
  await comeBack();

  const reason = "Redis gave no answer: test";
  assert.deepEqual(
    changes.map(({ state, reason }) => ({ state, reason })),
    [
      { state: "open", reason },
      { state: "half-open", reason: undefined },
      { state: "open", reason },
      { state: "half-open", reason: undefined },
      { state: "closed", reason: undefined },
    ],
  );
  assert.ok(changes.every(({ node, timeoutMs }) => node === "" && timeoutMs === 50));
});

// Answers that arrive after the timeout

test("a request that is allowed late is reported once; late denials and peeks are not", async () => {
  const { limiter, store, late, expire } = createGuardedLimiter({
    ...POLICIES,
    shadow: { limits, shadow: true },
  });
  await limiter.check({ policy: "allow", key: "full", cost: 10 });
  await limiter.check({ policy: "shadow", key: "full", cost: 10 });
  await settled();

  store.set("hung");
  const asked = [
    // These two take units in the store, and are reported: 10 - 2 = 8, and 8 - 1 = 7 remain.
    limiter.check({ policy: "allow", key: "k", cost: 2 }),
    limiter.check({ policy: "allow", key: "k" }, { id: "i" }),
    // The others take none.
    limiter.check({ policy: "allow", key: "full" }),
    limiter.check({ policy: "allow", key: "full" }, { id: "i" }),
    limiter.check({ policy: "allow", key: "k", cost: 0 }),
    limiter.check({ policy: "shadow", key: "full" }),
    limiter.check({ policy: "shadow", key: "full" }, { id: "i" }),
    limiter.peek({ policy: "allow", key: "k" }),
  ];
  await expire();
  await Promise.all(asked);

  store.thaw();
  await settled();

  assert.deepEqual(
    late.map(({ key, remaining, source }) => ({ key, remaining, source })),
    [
      { key: "k", remaining: 8, source: "store" },
      { key: "k", remaining: 7, source: "store" },
    ],
  );
});

test("an id that the failure policy answered is charged once when the request is repeated", async () => {
  const { limiter, store, expire } = await startGuardedLimiter();
  store.set("hung");
  const request = { policy: "allow", key: "k", cost: 4 };

  const first = limiter.check(request, { id: "i" });
  await expire();
  assert.equal((await first).source, "fail-open");

  store.set("up");
  store.thaw();
  for (let time = 0; time < 3; time += 1) {
    assert.deepEqual(
      brief(await limiter.check(request, { id: "i" })),
      allowedBy("store", { remaining: 6 }),
    );
  }
});

// Other settings and other errors

test("a policy that changes during an outage uses its new settings", async () => {
  const { limiter, goDown } = await startGuardedLimiter();
  await goDown();
  const check = async () => brief(await limiter.check({ policy: "allow", key: "k" }));

  assert.deepEqual(await check(), allowedBy("fail-open", { remaining: 10 }));

  limiter.setPolicy("allow", { limits, onStoreFailure: "deny" });
  assert.deepEqual(await check(), deniedBy("fail-closed", { remaining: 0, retryAfterMs: 50 }));

  limiter.setPolicy("allow", { limits, onStoreFailure: "share" });
  assert.deepEqual(await check(), allowedBy("fallback", { remaining: 4 }));

  // The share grows to 10, of which this check and the last one have taken 2.
  const raised = [fixedWindow({ limit: 20, window: "1h" })];
  limiter.setPolicy("allow", { limits: raised, onStoreFailure: "share" });
  assert.deepEqual(
    await check(),
    allowedBy("fallback", { remaining: 8 }),
    "what was taken stays taken",
  );
});

test("a policy with another timeout has its own circuit", async () => {
  const { limiter, store, timer, changes } = createGuardedLimiter({
    quick: { limits, timeout: "10ms" },
    slow: { limits, timeout: "1s" },
  });
  store.set("hung");

  for (let time = 0; time < 5; time += 1) {
    const asked = limiter.check({ policy: "quick", key: "k" });
    await timer.advanceMs(10);
    assert.equal((await asked).source, "fail-open");
  }
  assert.deepEqual(
    changes.map(({ timeoutMs, state }) => ({ timeoutMs, state })),
    [{ timeoutMs: 10, state: "open" }],
  );

  const slow = limiter.check({ policy: "slow", key: "k" });
  store.thaw();
  assert.equal((await slow).source, "store");
});

test("an invalid request that the store detects rejects, and opens no circuit", async () => {
  const { limiter, changes } = createGuardedLimiter();
  await limiter.check({ policy: "deny", key: "k" }, { id: "i" });

  // The id is used again with another cost, far more often than the five failures that would open the circuit.
  for (let time = 0; time < 30; time += 1) {
    await assert.rejects(limiter.check({ policy: "deny", key: "k", cost: 2 }, { id: "i" }), {
      code: "INVALID_REQUEST",
      field: "id",
    });
    await settled();
  }

  assert.deepEqual(changes, []);
});
