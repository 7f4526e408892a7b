// The middleware contract: a list of policies is decided as one.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { it } from "vitest";
import {
  byUser,
  createGate,
  createSetup,
  fail,
  get,
  readDecision,
  readFailure,
  remaining,
  type Serve,
} from "./contract-setup.ts";

export function describeLists(serve: Serve): void {
  it("decides a list in one call, with a key for each policy, and charges none for a denial", async () => {
    const { limiter, store } = createSetup();
    const server = await serve({
      guards: [{ limiter, policy: ["api", "login"], key: { login: byUser } }],
    });

    const { headers } = await get(server);
    assert.equal(headers.get("ratelimit-policy"), '"api";q=3;w=30, "login";q=2;w=60');
    assert.equal(headers.get("ratelimit"), '"login";r=1;t=60');
    assert.equal(store.count("take"), 1);
    assert.equal(store.count("check"), 0);

    await get(server);
    assert.equal((await get(server)).headers.get("retry-after"), "60");
    assert.equal(await remaining(limiter, "api", "127.0.0.1"), 1);

    assert.equal((await get(server, { "x-user": "ada" })).status, 200);
    assert.equal((await get(server, { "x-user": "bob" })).headers.get("retry-after"), "10");
    assert.equal(await remaining(limiter, "login", "bob"), 2);
  });

  it("skips a request if the policy function returns an empty list", async () => {
    const server = await serve({ guards: [{ limiter: createSetup().limiter, policy: () => [] }] });

    const { status, headers } = await get(server);

    assert.equal(status, 200);
    assert.equal(headers.get("ratelimit"), null);
  });

  it("applies limits, a plan and a cost only to the policy that they name", async () => {
    const hourly = (limit: number) => [fixedWindow({ name: "hourly", limit, window: "1h" })];
    const org = { limits: hourly(1), plans: { pro: hourly(100) } };
    for (const own of [{ limits: { org: () => hourly(100) } }, { plan: { org: () => "pro" } }]) {
      const { limiter } = createSetup(undefined, { org });
      const options = { key: { org: byUser }, cost: { org: () => 10 }, onWarning: fail, ...own };
      const server = await serve({ guards: [{ limiter, policy: ["org", "api"], ...options }] });

      for (const status of [200, 200, 200, 429]) assert.equal((await get(server)).status, status);
      const peeked = await limiter.peek({ policy: "org", key: "nobody", plan: "pro", cost: 0 });
      assert.equal(peeked.remaining, 70);
    }
  });

  it("rejects an option that would apply to all policies of a list", async () => {
    const { limiter } = createSetup();

    for (const option of [
      { key: byUser },
      { cost: 2 },
      { plan: () => "pro" },
      { limits: () => null },
      { refundWhen: () => true },
    ]) {
      const server = await serve({
        guards: [{ limiter, policy: () => ["api", "login"], ...option }],
      });
      const error = await readFailure(await get(server));

      const [field] = Object.keys(option);
      assert.equal(error.code, "INVALID_OPTION");
      assert.equal(error.field, field);
    }
  });

  it("refunds only the named policies of a list", async () => {
    const { limiter, store } = createSetup();
    const server = await serve({
      guards: [
        {
          limiter,
          policy: () => ["api", "login"],
          key: { api: byUser, login: byUser },
          refundWhen: { api: () => true },
        },
      ],
    });

    await (await get(server)).text();
    await store.untilAsked("settle", 1);

    assert.equal(await remaining(limiter, "api"), 3);
    assert.equal(await remaining(limiter, "login"), 1);
  });

  it("gives back the charges of a list if its permit is denied", async () => {
    const { limiter, store } = createSetup();
    const gate = createGate();
    const server = await serve({
      guards: [{ limiter, policy: ["exports", "api"], key: { exports: byUser, api: byUser } }],
      answer: gate.answer,
    });

    const running = [get(server), get(server)];
    await gate.untilBegun(2);
    assert.equal((await get(server)).status, 429);
    assert.equal(await remaining(limiter, "api"), 1);

    gate.open(0);
    gate.open(1);
    await Promise.all(running);
    await store.untilAsked("settle", 2);
  });

  it("waits in the queue of a list, and takes no slot if another policy denies", async () => {
    const { limiter, timer } = createSetup();
    const server = await serve({
      guards: [{ limiter, policy: ["mail", "login"], key: { mail: byUser, login: byUser } }],
    });

    await get(server);
    const second = get(server);
    await timer.untilWaiting(1);
    assert.equal((await get(server)).status, 429);
    assert.equal(server.handled(), 1);
    assert.equal(await remaining(limiter, "mail"), 1);

    await timer.advanceMs(1_000);
    assert.equal((await readDecision(await second)).delayMs, 1_000);
  });

  it("takes policy, plan, limits and cost from async functions, and sends the limits that applied", async () => {
    const month = (limit: number) => [
      fixedWindow({ name: "month", unit: "pages", limit, window: "30d" }),
    ];
    const { limiter } = createSetup(undefined, {
      saas: { limits: month(10), plans: { pro: month(100) } },
    });
    const warnings: string[] = [];
    const server = await serve({
      guards: [
        {
          limiter,
          key: byUser,
          onWarning: ({ code, message }) => warnings.push(`${code} ${message}`),
          policy: async () => "saas",
          plan: async (request) => request.header("x-plan"),
          limits: async (request) => (request.header("x-own") ? month(50) : null),
          cost: async () => ({ pages: 4 }),
        },
      ],
    });
    const quotaOf = async (headers: Record<string, string>) => {
      const response = await get(server, headers);
      const [, quota] = /q=(\d+)/.exec(response.headers.get("ratelimit-policy") ?? "") ?? [];
      return { quota: Number(quota), remaining: (await readDecision(response)).remaining };
    };

    assert.deepEqual(await quotaOf({}), { quota: 10, remaining: 6 });
    assert.deepEqual(await quotaOf({ "x-plan": "pro" }), { quota: 100, remaining: 92 });
    assert.deepEqual(await quotaOf({ "x-own": "1" }), { quota: 50, remaining: 38 });
    assert.deepEqual(warnings, []);

    assert.deepEqual(await quotaOf({ "x-plan": "gold", "x-user": "eve" }), {
      quota: 10,
      remaining: 6,
    });
    assert.deepEqual(await quotaOf({ "x-plan": "por", "x-user": "eve" }), {
      quota: 10,
      remaining: 2,
    });
    assert.match(warnings.join(), /^TIDEGATE_UNKNOWN_PLAN .* saas .*got "gold"$/);

    assert.equal((await get(server, { "x-plan": "pro", "x-own": "1" })).status, 500);
  });

  it("keeps a shadow policy of a list out of the headers", async () => {
    const trial = { limits: [fixedWindow({ limit: 1, window: "1h" })], shadow: true };
    const { limiter } = createSetup(undefined, { trial });
    const server = await serve({
      guards: [{ limiter, policy: ["trial", "api"], key: { trial: byUser, api: byUser } }],
    });

    await get(server);
    const response = await get(server);

    assert.equal(response.headers.get("ratelimit-policy"), '"api";q=3;w=30');
    assert.equal(response.headers.get("ratelimit"), '"api";r=1;t=10');
    assert.equal((await readDecision(response)).shadow, true);
  });
}
