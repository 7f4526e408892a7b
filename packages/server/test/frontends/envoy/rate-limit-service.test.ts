// Envoy's ShouldRateLimit. A request has descriptors, which are lists of entries such as "path=/login user=ann". A rule
// matches each one to a policy, and the request is allowed only if all its descriptors are. ask() returns the code and
// the remaining units of each, such as "OK 2, OVER_LIMIT 0". A bare "OK" means that no limit was counted. A user has 3
// units and a team has 10. The user "bot" is blocked, and "vip" is unlimited.

import assert from "node:assert/strict";
import { test } from "vitest";
import { costing, override, refund, serveEdge } from "./edge-service.ts";
import { requestOf, serveFiles } from "./support.ts";

test("statuses are in the order asked, and a denied request takes nothing", async (context) => {
  const { ask } = await serveEdge(context);
  // Ann is named twice, and so pays twice. No rule matches "other".
  assert.equal(await ask("user=ann", "other=1", "team=a", "user=ann"), "OK 1, OK, OK 9, OK 1");
  assert.equal(await ask("team=a", costing("user=ann", 2)), "OK 9, OVER_LIMIT 1");
  assert.equal(await ask("team=a", "user=bot"), "OK, OVER_LIMIT 0");
  assert.equal(await ask("team=a", "user=vip", `user=${"x".repeat(70_000)}`), "OK 8, OK, OK 2");
});

test("the key has the values that no rule fixes, and other frontends share its count", async (context) => {
  const { ask, http } = await serveEdge(context);
  await http("POST", "/v1/check", { policy: "user", key: "zoë" });

  assert.equal(await ask("path=/login user=zoë"), "OK 1");
  // The two addresses are in one /64 network, so they share a count.
  assert.equal(await ask("address=2001:db8::1"), "OK 2");
  assert.equal(await ask("address=2001:db8::2", "user="), "OK 1, OK 2");
});

test("the cost is that of the descriptor, or else that of the request", async (context) => {
  const { ask, call } = await serveEdge(context);

  const { statuses } = await call({ ...requestOf("team=a", costing("team=b", 2)), hitsAddend: 5 });
  assert.deepEqual(
    statuses.map(({ limitRemaining }) => limitRemaining),
    [5, 8],
  );

  const largestCost = costing("user=ann", `${2n ** 64n - 1n}`);
  assert.equal(await ask(largestCost, largestCost), "OVER_LIMIT 3, OVER_LIMIT 3");
});

test("a cost of 0 is denied if nothing is left, until a refund", async (context) => {
  const { ask } = await serveEdge(context);
  assert.equal(await ask(costing("user=ann", 0), "team=a"), "OK 3, OK 9");

  await ask(costing("user=ann", 3));
  assert.equal(await ask(costing("user=ann", 0), "team=a"), "OVER_LIMIT 0, OK 9");

  assert.equal(await ask(costing("user=ann", 0), "team=a", refund("user=ann")), "OK 1, OK 8, OK 1");
});

test("an override keeps its count if its number changes, and has one for each window", async (context) => {
  const { ask } = await serveEdge(context, { domain: { overridePolicy: "plans" } });
  // Three counts: the window of 100 years, that of 99 years, and the rule's own.
  assert.equal(await ask(override(5), override(7, { years: 99 }), "user=ann"), "OK 4, OK 6, OK 2");
  assert.equal(await ask(override(50)), "OK 48");
  assert.equal(await ask(override(2)), "OVER_LIMIT 0");
  assert.equal(await ask(override(0), "user=ann"), "OVER_LIMIT 0, OK 2");
  assert.equal(
    await ask(override(50, { years: 1_000 })),
    "OK 1",
    "the rule decides an invalid override",
  );
});

test("trap 40: a denial that no wait helps has no short reset, and tells the client not to retry", async (context) => {
  const { call } = await serveEdge(context, {
    domain: { overridePolicy: "plans", headers: false },
  });
  // A status cannot say "never", so it names a reset after 20 days, which is within the 2^31 ms of a timer.
  const neverInSeconds = 20 * 86_400;

  // A blocked key, a limit of 0, and a cost above the limit.
  for (const denied of ["user=bot", override(0), costing("user=ann", 4)]) {
    const { statuses, responseHeadersToAdd } = await call(requestOf(denied));
    assert.deepEqual(statuses[0]!.durationUntilReset, { seconds: neverInSeconds });
    assert.deepEqual(responseHeadersToAdd, [
      { key: "X-Should-Retry", value: "false" },
      { key: "Cache-Control", value: "no-store" },
    ]);
  }
});

test("of two denied descriptors, the headers show the longer wait", async (context) => {
  const { ask, call } = await serveEdge(context);
  // The user's window ends in decades, and the quota's with the month.
  const quota = costing("month=acme", 5_000_000_000);
  await ask(costing("user=ann", 3), quota);

  for (const descriptors of [
    ["user=ann", quota],
    [quota, "user=ann"],
  ]) {
    const { responseHeadersToAdd } = await call(requestOf(...descriptors));
    const headers = new Map(responseHeadersToAdd!.map(({ key, value }) => [key, value]));
    assert.match(headers.get("RateLimit")!, /^"user";/);
  }
});

test("with gossip, the rule of an imported file decides instead of an override", async (context) => {
  const peers = "peers: { members: [127.0.0.1:1], port: 0, secret: a-secret-for-this-test }";
  const { ask, log } = await serveFiles(context, {
    "tidegate.yaml": `coordination: gossip\nenvoy: { files: edge.yaml }\n${peers}`,
    "edge.yaml":
      "{ domain: edge, descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 3 } }] }",
  });

  assert.equal(await ask(override(5)), "OK 2");
  assert.match(JSON.stringify(log.lines), /ignored a limit override/);
});

test("a status has a calendar month as MONTH, and at most 32 bits", async (context) => {
  const { call } = await serveEdge(context);

  const [monthly] = (await call(requestOf("month=a"))).statuses;

  assert.deepEqual(monthly!.currentLimit, {
    requestsPerUnit: 2 ** 32 - 1,
    unit: "MONTH",
    name: "quota",
  });
  assert.equal(monthly!.limitRemaining, 2 ** 32 - 1);
});
