// How forward auth, Envoy and the Redis protocol choose a plan, which is another set of limits for a policy. A key
// keeps its counts when its plan changes. The policy "api" allows 2 calls and 100 tokens. Its plan free allows 3 and
// 200, and its plan pro 10 and 1,000.

import assert from "node:assert/strict";
import { test } from "vitest";
import { descriptor } from "./envoy/support.ts";
import { ACCESS, ENDPOINT, edge, rule, serve } from "./plans-support.ts";
import { startResp } from "./resp/support.ts";

test("a forward auth endpoint takes the plan from its header, and an upgrade keeps the count", async (context) => {
  const { askForwardAuth, runAdminCommand } = await serve(context, {
    forwardAuth: { web: ENDPOINT },
  });

  const statuses = [];
  for (let count = 0; count < 4; count += 1) {
    statuses.push((await askForwardAuth("web", { "x-plan": "free" })).status);
  }
  assert.deepEqual(statuses, [200, 200, 200, 429]);

  // The three allowed calls and this one leave 6 of 10.
  const { headers } = await askForwardAuth("web", { "x-plan": "pro" });
  assert.match(String(headers["ratelimit-policy"]), /^"calls";q=10;.*"tokens";q=1000;/);
  assert.match(String(headers.ratelimit), /^"calls";r=6;/);
  assert.match(
    await runAdminCommand("explain api ann"),
    /calls: 6 of 10 left,.*Plan +pro, from its last request/s,
  );
});

test("the id of a denial explains the plan that denied", async (context) => {
  const { askForwardAuth, admin } = await serve(context, { forwardAuth: { web: ENDPOINT } });
  // Four calls are within the 10 of pro, but beyond the 3 of free.
  for (let count = 0; count < 4; count += 1) await askForwardAuth("web", { "x-plan": "pro" });
  const denial = await askForwardAuth("web", { "x-plan": "free" });
  const { instance } = denial.json as { instance: string };

  const explanation = await admin.explain({ id: instance });

  assert.partialDeepStrictEqual(explanation, { plan: "free", allowed: false });
});

test("a forward auth endpoint still limits if its header is missing or wrong, and reports that", async (context) => {
  const forwardAuth = { web: ENDPOINT, app: { ...ENDPOINT, plan: "free" } };
  const { askForwardAuth, admin } = await serve(context, { forwardAuth });
  const limitOf = async (name: string, plan?: string) => {
    const { headers } = await askForwardAuth(name, plan === undefined ? {} : { "x-plan": plan });
    return /q=(\d+)/.exec(String(headers["ratelimit-policy"]))![1];
  };

  // "app" falls back to its plan free, with 3 calls, and "web" to the policy's own 2.
  assert.equal(await limitOf("app"), "3");
  assert.equal(await limitOf("app", "constructor"), "3");
  assert.equal(await limitOf("web"), "2");
  assert.equal(await limitOf("web", "free, pro"), "2");

  assert.deepEqual((await admin.status()).nodes[0]!.problems, [
    '/forward-auth/app received "constructor" in X-Plan, which is not a plan of api; the plan free applies',
    "/forward-auth/web received no X-Plan; the limits of the policy apply",
    '/forward-auth/web received "free, pro" in X-Plan, which is not a plan of api; the limits of the policy apply',
  ]);
});

test("a rule of Envoy chooses a plan, and the unit of its hits", async (context) => {
  const rules = edge(rule("free", { plan: "free" }), rule("pro", { plan: "pro", unit: "tokens" }));
  const { ask, call } = await serve(context, rules);
  const hits = (value: number) => descriptor("tier=pro user=ann", { hitsAddend: { value } });

  assert.equal(await ask("tier=free user=ann", "tier=free user=bob"), "OK 2, OK 2");
  // Ann's first call has also cost a token, so 1,000 - 1 - 900 are left.
  assert.equal(await ask(hits(900)), "OK 99");
  assert.match(await ask(hits(100), "tier=free user=bob"), /^OVER_LIMIT 99, OK/);
  assert.equal(await ask("tier=free user=bob"), "OK 1", "the denied list took nothing");

  const { responseHeadersToAdd } = await call({ domain: "edge", descriptors: [hits(1)] });
  assert.match(responseHeadersToAdd![0]!.value, /^"calls";q=10;/);
});

test("the Redis protocol takes plans and units, and resets and blocks", async (context) => {
  const { configuration } = await serve(context);
  const { open } = await startResp(context, { policies: configuration.policies, access: ACCESS });
  const call = open();
  const send = (command: string) => call(`TIDEGATE.${command}`);
  const decide = async (command: string) => {
    const reply = await send(command);
    const [allowed, limit, remaining, retryAfterMs] = reply.split(",").map(Number);
    return { allowed, limit, remaining, retryAfterMs, reply };
  };
  const never = -1;

  const aboveLimit = await decide("CHECK api a UNIT tokens 150");
  assert.partialDeepStrictEqual(aboveLimit, {
    allowed: 0,
    limit: 100,
    remaining: 100,
    retryAfterMs: never,
  });
  assert.match(aboveLimit.reply, /tokens,/);

  const withPlan = await decide("CHECK api a UNIT tokens 150 PLAN free AND api b UNIT tokens 1");
  assert.equal(withPlan.allowed, 1);
  assert.partialDeepStrictEqual(await decide("PEEK api a UNIT tokens 51 PLAN free"), {
    allowed: 0,
    limit: 200,
    remaining: 200 - 150,
  });
  assert.match(await send("CHECK api a PLAN por"), /ERR plan must be/);

  assert.equal(await send("RESET api a"), "OK");
  assert.equal((await decide("PEEK api a UNIT tokens 100")).allowed, 1);

  assert.equal(await send("BLOCK api a 1h"), "OK");
  const blocked = await decide("CHECK api a PLAN pro");
  assert.partialDeepStrictEqual(blocked, { allowed: 0, limit: 0, remaining: 0 });
  assert.match(blocked.reply, /blocked,/);
});
