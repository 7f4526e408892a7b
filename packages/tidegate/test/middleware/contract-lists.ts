// The part of the middleware contract about lists, which runs against every framework. A guard with a list of policies
// charges all of them or none. Options such as `key` are then objects with an entry for each policy, and a policy
// without a key is counted by the address 127.0.0.1. `byUser` takes the key from the header x-user, or else is
// "nobody". The policies are:
//
//   api      a bucket of 3 units, of which one returns in 10 s
//   login    2 units in a fixed window of a minute
//   mail     one request a second, and a queue of 2
//   exports  2 permits, with a ttl of 30 s
//
// In the headers, q is the quota, w its window, r the remaining units, and t the seconds until there are more.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { it } from "vitest";
import {
  byUser,
  createGate,
  createSetup,
  fail,
  get,
  getWhole,
  readDecision,
  readFailure,
  remaining,
  type Serve,
  statusOf,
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

    // "login" denies the third request, which leaves the last unit of "api" alone.
    await get(server);
    assert.equal((await get(server)).headers.get("retry-after"), "60");
    assert.equal(await remaining(limiter, "api", "127.0.0.1"), 1);

    // Ada takes that unit. So "api" denies Bob, which leaves his "login" alone.
    assert.equal(await statusOf(server, { "x-user": "ada" }), 200);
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
    for (const largerLimit of [
      { limits: { org: () => hourly(100) } },
      { plan: { org: () => "pro" } },
    ]) {
      const { limiter } = createSetup(undefined, { org });
      const options = {
        key: { org: byUser },
        cost: { org: () => 10 },
        onWarning: fail,
        ...largerLimit,
      };
      const server = await serve({ guards: [{ limiter, policy: ["org", "api"], ...options }] });

      // "api" keeps its limit of 3 and its cost of 1, so it denies the fourth request.
      for (const status of [200, 200, 200, 429]) assert.equal(await statusOf(server), status);
      const peeked = await limiter.peek({ policy: "org", key: "nobody", plan: "pro", cost: 0 });
      assert.equal(peeked.remaining, 100 - 3 * 10);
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

    await getWhole(server);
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
    assert.equal(await statusOf(server), 429);
    assert.equal(await remaining(limiter, "api"), 1, "only the two running requests are charged");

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
    const queued = get(server);
    await timer.untilWaiting(1);
    assert.equal(await statusOf(server), 429);
    assert.equal(server.handled(), 1);
    assert.equal(await remaining(limiter, "mail"), 1);

    await timer.advanceMs(1_000);
    assert.equal((await readDecision(await queued)).delayMs, 1_000);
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
          limits: async (request) => (request.header("x-custom-limits") ? month(50) : null),
          cost: async () => ({ pages: 4 }),
        },
      ],
    });
    const quotaOf = async (headers: Record<string, string>) => {
      const response = await get(server, headers);
      const [, quota] = /q=(\d+)/.exec(response.headers.get("ratelimit-policy") ?? "") ?? [];
      return { quota: Number(quota), remaining: (await readDecision(response)).remaining };
    };

    // Each request costs 4 pages. The key keeps its count when its limits change.
    assert.deepEqual(await quotaOf({}), { quota: 10, remaining: 10 - 4 });
    assert.deepEqual(await quotaOf({ "x-plan": "pro" }), { quota: 100, remaining: 100 - 8 });
    assert.deepEqual(await quotaOf({ "x-custom-limits": "1" }), { quota: 50, remaining: 50 - 12 });
    assert.deepEqual(warnings, []);

    // An unknown plan gets the limits of the policy, and only the first one a warning.
    assert.deepEqual(await quotaOf({ "x-plan": "gold", "x-user": "eve" }), {
      quota: 10,
      remaining: 6,
    });
    assert.deepEqual(await quotaOf({ "x-plan": "por", "x-user": "eve" }), {
      quota: 10,
      remaining: 2,
    });
    assert.match(warnings.join(), /^TIDEGATE_UNKNOWN_PLAN .* saas .*got "gold"$/);

    // A request cannot have both a plan and limits of its own.
    assert.equal(await statusOf(server, { "x-plan": "pro", "x-custom-limits": "1" }), 500);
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
