// A store of several nodes, of which "a" fails. Each node has its own circuit, so calls to the others continue. A list
// that spans nodes still takes all its units or none.
//
// The first letter of a key names its node. Each policy allows 10 units an hour, and is named after its
// `onStoreFailure`. Under "share", this limiter has half of that in its memory.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  allowedBy,
  brief,
  createGuardedLimiter,
  POLICIES,
  startGuardedLimiter,
} from "./guarded-limiter.ts";

const CLUSTER = { cluster: true };
const KEY_ON_FAILED_NODE = "a";

const request = (policy: string, key: string, cost = 1) => ({ policy, key, cost });

test("keys of available nodes are decided there, and only the unavailable node is probed", async () => {
  const { limiter, store, timer, goDown, changes } = createGuardedLimiter(POLICIES, CLUSTER);

  await goDown("opener", KEY_ON_FAILED_NODE);
  assert.deepEqual(
    brief(await limiter.check(request("allow", "a1"))),
    allowedBy("fail-open", { remaining: 10 }),
  );
  assert.deepEqual(
    brief(await limiter.check(request("allow", "b1"))),
    allowedBy("store", { remaining: 9 }),
  );

  // A probe is listed as "ping:NODE".
  store.calls.length = 0;
  await timer.advanceMs(2_000);
  const pings = store.calls.filter((call) => call.startsWith("ping"));
  assert.ok(pings.length > 0);
  assert.deepEqual(new Set(pings), new Set(["ping:a"]));
  assert.deepEqual(new Set(changes.map(({ node }) => node)), new Set(["a"]));

  store.set("up", "a");
  await timer.advanceMs(500);
  assert.deepEqual(
    brief(await limiter.check(request("allow", "a1"))),
    allowedBy("store", { remaining: 9 }),
  );
});

test("each request of a batch is answered by its node or the failure policy, in order", async () => {
  const { limiter, goDown } = await startGuardedLimiter(POLICIES, CLUSTER);
  await goDown("opener", KEY_ON_FAILED_NODE);

  const decisions = await limiter.checkEach([
    request("allow", "a"),
    request("allow", "b"),
    request("share", "a"),
    request("deny", "a"),
    request("deny", "b"),
  ]);

  assert.deepEqual(
    decisions.map(({ source }) => source),
    ["fail-open", "store", "fallback", "fail-closed", "store"],
  );
});

test("several keys on several nodes: units of one are refunded if another one denies", async () => {
  const { limiter, goDown } = await startGuardedLimiter(POLICIES, CLUSTER);
  await goDown("opener", KEY_ON_FAILED_NODE);
  const remainingOf = async (policy: string, key: string) => {
    return (await limiter.peek(request(policy, key, 0))).remaining;
  };

  // The failed node denies, so the healthy one gets its 4 units back.
  const denied = await limiter.check([request("allow", "b", 4), request("deny", "a")]);
  assert.partialDeepStrictEqual(denied, { allowed: false, source: "fail-closed" });
  assert.equal(await remainingOf("allow", "b"), 10);

  // A healthy node denies, so the share in memory gets its 4 units back.
  await limiter.check(request("allow", "c", 10));
  const deniedByStore = await limiter.check([request("share", "a", 4), request("allow", "c")]);
  assert.partialDeepStrictEqual(deniedByStore, { allowed: false, policy: "allow" });
  assert.equal(await remainingOf("share", "a"), 5, "given back in memory");

  // Neither denies, so both keep the 4 units.
  const withRoom = await limiter.check([request("share", "a", 4), request("allow", "b", 4)]);
  assert.equal(withRoom.allowed, true);
  assert.equal(await remainingOf("share", "a"), 1);
  assert.equal(await remainingOf("allow", "b"), 6);
});

test("a hanging node delays no caller beyond the timeout, even with keys of other nodes", async () => {
  const { limiter, store, expire } = await startGuardedLimiter(POLICIES, CLUSTER);
  store.set("hung", "a");

  const list = limiter.check([request("allow", "a"), request("deny", "b")]);
  const batch = limiter.checkEach([request("share", "a"), request("allow", "b")]);
  assert.equal((await limiter.check(request("deny", "b"))).source, "store");

  await expire();
  assert.equal((await list).allowed, true);
  assert.deepEqual(
    (await batch).map(({ source }) => source),
    ["fallback", "store"],
  );
});
