// A node caches the store's denials, and repeats them during an outage. Once the store has allowed the key again, the
// denial must not come back. Each store reports its allowed and its replayed answers in its own way.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limiter, TidegateError } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { patient } from "tidegate-test-support/patient-policies";
import type { TestStore } from "tidegate-test-support/stores";
import { onTestFinished, test } from "vitest";
import { AGES } from "./contract-policies.ts";

const limits = [fixedWindow({ limit: 10, window: AGES })];
const policies = patient({ refuted: { limits, onStoreFailure: "allow" } });

/** Opens a limiter whose checks fail on command, and whose clock can skip the time for which a denial is fresh. */
function openNode(store: TestStore) {
  const state = { isDown: false, skippedUs: 0 };
  const check = store.check.bind(store);
  store.check = (part) =>
    state.isDown ? Promise.reject(new TidegateError("STORE_UNAVAILABLE", "down")) : check(part);
  // Later tests on the same client get the same store.
  onTestFinished(() => {
    store.check = check;
  });

  const clock = { now: () => 1_000 * Date.now() + state.skippedUs };
  const limiter = createLimiter({ store: wrapStore(store), policies, clock });
  onTestFinished(() => limiter.close());
  return { limiter: limiter as Limiter, state };
}

export function refutedDenialsContract(createStore: () => TestStore, suite: number): void {
  test("a new allowed answer ends a cached denial, and a replayed one does not", async (t) => {
    const store = createStore();
    const { limiter, state } = openNode(store);
    t.skip(!store.isShared, "only the denials of a shared store are cached");
    const operator = openNode(createStore()).limiter;

    const request = (key: string) => ({ policy: "refuted", key: `${suite}-${key}` });
    const useUp = (key: string) => limiter.check({ ...request(key), cost: 10 }, { id: "first" });
    const keys = ["reset", "refund", "unblock", "replay"];
    await Promise.all(["reset", "refund", "replay"].map(useUp));
    await operator.block(request("unblock"), "300d");
    for (const key of keys) assert.equal((await limiter.check(request(key))).allowed, false);

    await operator.reset(request("reset"));
    await operator.refund(request("refund"));
    await operator.unblock(request("unblock"));
    state.skippedUs = 1_000_000;
    await limiter.check(request("reset"));
    await limiter.check(request("refund"), { id: "second" });
    await limiter.reserve(request("unblock"));
    await useUp("replay");

    state.isDown = true;
    const decisions = await Promise.all(keys.map((key) => limiter.check(request(key))));
    const sources = decisions.map(({ source }) => source);
    assert.deepEqual(sources, ["fail-open", "fail-open", "fail-open", "cache"]);
  });
}
