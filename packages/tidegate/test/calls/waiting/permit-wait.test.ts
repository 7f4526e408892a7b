// A client's next request may overtake the release of its last permit. So a middleware reserves through scheduleSoon(),
// which tries three more times if only permits are lacking. Only the last denial is reported, and may start a block.
//
// Each try is one "take" in the store. The pauses between them pass in real time, about 50 ms in all.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type PolicyOptions } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { scheduleSoon } from "../../../src/calls/waiting/permit-wait.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const request = { policy: "api", key: "k" };
const ONE_PERMIT = concurrency({ limit: 1, ttl: "1m", name: "one" });
const HOURLY = fixedWindow({ limit: 1, window: "1h", name: "hourly" });

/** The calls to the store of a request that waits for a permit and never gets one. */
const TAKES_OF_FUTILE_WAIT = 4;

function createApi(api: PolicyOptions) {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const { limiter, told: reported } = createTestLimiter(
    { api },
    { clock, store: wrapStore(store) },
  );
  const sendRequest = () => scheduleSoon(limiter, request, () => undefined, {});
  const countTakes = () => store.works.filter(({ kind }) => kind === "take").length;
  return { limiter, reported, sendRequest, countTakes };
}

test("a request that gets its permit after a wait is reported once, as allowed", async () => {
  const { limiter, reported, sendRequest, countTakes } = createApi({ limits: [ONE_PERMIT] });
  const held = await limiter.reserve(request);

  const [decision] = await Promise.all([sendRequest(), limiter.settle(held)]);

  assert.equal(decision.allowed, true);
  assert.equal(countTakes(), 3, "the holder's take, a denied try and an allowed one");
  assert.deepEqual(
    reported.map(({ allowed }) => allowed),
    [true, true],
  );
});

test("a request that waits in vain is reported once, and starts the block", async () => {
  const { limiter, reported, sendRequest } = createApi({ limits: [ONE_PERMIT], blockFor: "1h" });
  const held = await limiter.reserve(request);

  // Only the denials before the last try carry this internal mark.
  assert.equal("provisional" in (await sendRequest()), false);
  assert.equal(reported.length, 2, "the holder, and the last denial");

  await limiter.settle(held);
  assert.equal((await limiter.peek(request)).limitName, "blocked");
});

test("a denial by another limit needs one call, or two to start its block", async () => {
  for (const { settings, calls, retryAfterMs } of [
    { settings: {}, calls: 1, retryAfterMs: 3_600_000 },
    { settings: { blockFor: "2h" }, calls: 2, retryAfterMs: 7_200_000 },
  ] as const) {
    const { reported, sendRequest, countTakes } = createApi({
      limits: [ONE_PERMIT, HOURLY],
      ...settings,
    });

    // Uses up the hourly limit, with one take.
    await sendRequest();

    const denied = await sendRequest();

    assert.equal(denied.retryAfterMs, retryAfterMs);
    assert.equal(countTakes(), 1 + calls);
    assert.equal(reported.length, 2);
  }
});

test("in a flood, only as many requests wait as the limit is", async () => {
  const { limiter, sendRequest, countTakes } = createApi({ limits: [ONE_PERMIT] });
  await limiter.reserve(request);

  const waiter = sendRequest();
  await settled();
  await Promise.all([waiter, ...Array.from({ length: 20 }, sendRequest)]);

  // The holder and each of the twenty ask the store once. Only the first request waits.
  assert.equal(countTakes(), 1 + TAKES_OF_FUTILE_WAIT + 20);
});

test("a request that has waited, and now runs, leaves its slot to the next one", async () => {
  const { limiter, sendRequest, countTakes } = createApi({ limits: [ONE_PERMIT] });
  const held = await limiter.reserve(request);

  // While this work holds the permit, another request must be let wait, and so make all its tries.
  const work = async () => {
    const takesBefore = countTakes();
    await sendRequest();
    assert.equal(countTakes() - takesBefore, TAKES_OF_FUTILE_WAIT);
  };

  const [decision] = await Promise.all([
    scheduleSoon(limiter, request, work, {}),
    limiter.settle(held),
  ]);

  assert.equal(decision.allowed, true);
});
