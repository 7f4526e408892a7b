// A store of several nodes, one of which is down. Calls to the others continue, and a call that spans nodes takes all
// its units or none. The first letter of a key names its node.

import assert from "node:assert/strict";
import { test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { brief, createGuardedLimiter } from "./guarded-limiter.ts";

const part = (policy: string, key: string, cost = 1) => ({ policy, key, cost });

test("keys of available nodes are decided there, and only the unavailable node is probed", async () => {
  const { limiter, store, timer, goDown, changes } = createGuardedLimiter(undefined, {
    cluster: true,
  });

  await goDown("opener", "a");
  assert.deepEqual(brief(await limiter.check(part("allow", "a1"))), {
    allowed: true,
    remaining: 10,
    retryAfterMs: 0,
    source: "fail-open",
  });
  assert.deepEqual(brief(await limiter.check(part("allow", "b1"))), {
    allowed: true,
    remaining: 9,
    retryAfterMs: 0,
    source: "store",
  });

  store.calls.length = 0;
  await timer.advanceMs(2_000);
  const pings = store.calls.filter((call) => call.startsWith("ping"));
  assert.ok(pings.length > 0);
  assert.deepEqual(new Set(pings), new Set(["ping:a"]));
  assert.deepEqual(new Set(changes.map(({ node }) => node)), new Set(["a"]));

  store.set("up", "a");
  await timer.advanceMs(500);
  assert.deepEqual(brief(await limiter.check(part("allow", "a1"))), {
    allowed: true,
    remaining: 9,
    retryAfterMs: 0,
    source: "store",
  });
});

test("each request of a batch is answered by its node or the failure policy, in order", async () => {
  const { limiter, goDown } = createGuardedLimiter(undefined, { cluster: true });
  await settled();
  await goDown("opener", "a");

  const decisions = await limiter.checkEach([
    part("allow", "a"),
    part("allow", "b"),
    part("share", "a"),
    part("deny", "a"),
    part("deny", "b"),
  ]);

  assert.deepEqual(
    decisions.map(({ source }) => source),
    ["fail-open", "store", "fallback", "fail-closed", "store"],
  );
});

test("several keys on several nodes: units of one are refunded if another one denies", async () => {
  const { limiter, goDown } = createGuardedLimiter(undefined, { cluster: true });
  await settled();
  await goDown("opener", "a");
  const left = async (policy: string, key: string) => {
    return (await limiter.peek(part(policy, key, 0))).remaining;
  };

  const denied = await limiter.check([part("allow", "b", 4), part("deny", "a")]);
  assert.partialDeepStrictEqual(denied, { allowed: false, source: "fail-closed" });
  assert.equal(await left("allow", "b"), 10);

  await limiter.check(part("allow", "c", 10));
  const full = await limiter.check([part("share", "a", 4), part("allow", "c")]);
  assert.partialDeepStrictEqual(full, { allowed: false, policy: "allow" });
  assert.equal(await left("share", "a"), 5, "given back in memory");

  const both = await limiter.check([part("share", "a", 4), part("allow", "b", 4)]);
  assert.equal(both.allowed, true);
  assert.equal(await left("share", "a"), 1);
  assert.equal(await left("allow", "b"), 6);
});

test("a hanging node delays no caller beyond the timeout, even with keys of other nodes", async () => {
  const { limiter, store, expire } = createGuardedLimiter(undefined, { cluster: true });
  await settled();
  store.set("hung", "a");

  const together = limiter.check([part("allow", "a"), part("deny", "b")]);
  const each = limiter.checkEach([part("share", "a"), part("allow", "b")]);
  assert.equal((await limiter.check(part("deny", "b"))).source, "store");

  await expire();
  assert.equal((await together).allowed, true);
  assert.deepEqual(
    (await each).map(({ source }) => source),
    ["fallback", "store"],
  );
});
