// What a node reports about its traffic: the status lists the most used and most denied keys of the last minute, and
// "explain" says why a request is or was denied. Unless a test sets others, the policies are "api", a bucket of 100
// units, and "login", with the limits "short" (2) and "long" (5). None of them refills during a test.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { test } from "vitest";
import { startNode } from "../frontends/admin/support.ts";
import { createHttpClient, createManualTimers, POLICIES } from "../service-support.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

test("keys leave the lists after a minute", async (context) => {
  const timers = createManualTimers();
  const node = await startNode(context, {}, { timers });
  await node.check("a", 70);
  await node.check("a", 70); // Denied, because only 30 units are left.
  await node.http("POST", "/v1/check", {
    requests: [
      { policy: "api", key: "b", cost: 5 },
      { policy: "login", key: "c" },
    ],
  });

  const trafficAfter = async (ms: number) => {
    timers.advance(ms);
    return (await node.status()).traffic[0]!;
  };

  const recent = await trafficAfter(MINUTE_MS);
  assert.deepEqual(recent.mostUsed, [
    {
      key: "a",
      count: 70,
      units: 70,
      allowed: 1,
      denied: 1,
      shadowDenied: 0,
      limitName: "api",
      cost: 70,
    },
    { key: "b", count: 5, units: 5, allowed: 1, denied: 0, shadowDenied: 0 },
  ]);
  assert.partialDeepStrictEqual(recent, { allowed: 2, denied: 1 });

  const { mostDenied, denied, distinctKeys } = await trafficAfter(10_000);
  assert.deepEqual(
    { mostDenied, denied, distinctKeys },
    { mostDenied: [], denied: 0, distinctKeys: 0 },
  );
});

test("explain has every limit and the author of the override, and takes nothing", async (context) => {
  const node = await startNode(context);
  await node.check("user:1", 1, "login");
  const query = { policy: "login", key: "user:1" };

  // If this call took a unit, the next one would show it.
  await node.explain(query);
  const { limits, summary } = await node.explain({ ...query, cost: "2" });

  assert.deepEqual(
    limits.map(({ name, remaining }) => ({ name, remaining })),
    [
      { name: "short", remaining: 1 },
      { name: "long", remaining: 4 },
    ],
  );
  assert.match(
    summary,
    /^Denied: the limit "short" has 1 of 2 left, and the request costs 2. Allowed again in/,
  );

  await node.override({ key: "user:*", blocked: true, author: "ada" }, "login");
  assert.partialDeepStrictEqual(await node.explain(query), {
    summary: "Denied: an override blocks the key. Retrying will not help.",
    allowedAt: null,
    revision: 1,
    override: { key: "user:*", origin: { author: "ada" } },
  });
});

test("explain has the limits of a key that a denial has blocked", async (context) => {
  const node = await startNode(context, {
    policies: { api: { ...POLICIES.api!, blockFor: "1h" } },
  });
  await node.check("a", 70);
  await node.check("a", 70); // Denied, because only 30 units are left.

  const { summary, limits } = await node.explain({ policy: "api", key: "a" });

  assert.match(summary, /^Denied: the key is blocked, .* by an earlier denial/);
  assert.equal(limits[0]!.remaining, 30);
});

test("the id of a denial finds it an hour later, and does not show the key", async (context) => {
  const timers = createManualTimers();
  const node = await startNode(context, {}, { timers });

  assert.equal((await node.check("customer", 99)).problem, undefined);
  const { instance, status } = (await node.check("customer", 5)).problem;

  // `instance` ends in the id, which is "tgd_" and then base64url.
  const id = instance.split(":").at(-1)!;
  assert.equal(status, 429);
  assert.ok(!Buffer.from(id.slice("tgd_".length), "base64url").includes("customer"));

  timers.advance(HOUR_MS);

  // After a reset, the request would be allowed. `denial` still has the state of an hour ago.
  await node.call("POST", "/policies/api/reset", { key: "customer" });
  const denial = { at: timers.timestamp(HOUR_MS), remaining: 1, revision: 0 };
  assert.partialDeepStrictEqual(await node.explain({ id }), {
    key: "customer",
    cost: 5,
    allowed: true,
    denial,
  });

  await assert.rejects(node.explain({ id: id.slice(0, -3) }), /404 This id is incomplete/);
  const otherNode = await startNode(context);
  await assert.rejects(otherNode.explain({ id }), /404/);
});

test("metrics, explain and the status show the requests that a shadow policy in a list would deny", async (context) => {
  const trial = { limits: [tokenBucket({ capacity: 2, refill: "1/d" })], shadow: true };
  const node = await startNode(context, { policies: { api: POLICIES.api!, trial } });
  const requests = ["api", "trial"].map((policy) => ({ policy, key: "a" }));

  // A shadow policy denies nothing. With its capacity of 2, it would have denied 3 of these 5.
  for (let count = 0; count < 5; count += 1) {
    assert.equal((await node.http("POST", "/v1/check", { requests })).status, 200);
  }

  const { text } = await createHttpClient(node.service.addresses.admin.port)("GET", "/metrics");
  assert.match(text, /^rate_limiter_shadow_denied_total\{policy="trial"\} 3$/m);
  assert.match(
    (await node.explain({ policy: "trial", key: "a" })).summary,
    /only because of shadow mode/,
  );
  assert.partialDeepStrictEqual((await node.status()).traffic, [
    { policy: "api", denied: 0, mostUsed: [{ key: "a", count: 5 }] },
    { policy: "trial", denied: 0, mostShadowDenied: [{ key: "a", count: 3 }] },
  ]);
});

test("explain promises no time if the missing units are only held", async (context) => {
  const node = await startNode(context);
  const query = { policy: "login", key: "user:1" };
  await node.http("POST", "/v1/reserve", { ...query, cost: 2 });

  const { summary, onlyHeld } = await node.explain(query);

  assert.match(
    summary,
    /0 of 2 left. The units it needs are reserved, and may be released at any time.$/,
  );
  assert.equal(onlyHeld, true);
});
