// The part of the middleware contract about options, which runs against every framework: functions of the request,
// `skip`, `onDenied`, and the formats of the headers. The handler answers with the decision. The clock stands still at
// the start of a window, and the policies are:
//
//   api      a bucket of 3 units, of which one returns in 10 s
//   login    2 units in a fixed window of a minute
//
// In the headers, q is the quota, w its window, r the remaining units, and t the seconds until there are more.

import assert from "node:assert/strict";
import { it } from "vitest";
import { byUser, createSetup, get, readDecision, type Serve, statusOf } from "./contract-setup.ts";

/** Returns the header fields about rate limits and retries. */
function fieldsOf({ headers }: Response): Record<string, string> {
  return Object.fromEntries([...headers].filter(([name]) => /ratelimit|retry/.test(name)));
}

const separateFields = (prefix: string) => ({
  [`${prefix}-limit`]: "2",
  [`${prefix}-remaining`]: "0",
  [`${prefix}-reset`]: "60",
});
const DRAFT_11_FIELDS = { "ratelimit-policy": '"login";q=2;w=60', ratelimit: '"login";r=0;t=60' };

/** Options, and the headers that they give once "login" is used up. */
const HEADER_FORMATS = [
  [{ headers: "draft-11" }, DRAFT_11_FIELDS],
  [
    { headers: "draft-7" },
    { "ratelimit-policy": "2;w=60", ratelimit: "limit=2, remaining=0, reset=60" },
  ],
  [{ headers: "draft-6" }, { "ratelimit-policy": "2;w=60", ...separateFields("ratelimit") }],
  [{ legacyHeaders: true }, { ...DRAFT_11_FIELDS, ...separateFields("x-ratelimit") }],
  [{ headers: false, legacyHeaders: true }, separateFields("x-ratelimit")],
] as const;

export function describeOptions(serve: Serve): void {
  it("computes policy, key and cost from the request, with a sync or async key", async () => {
    const { limiter } = createSetup();
    const server = await serve({
      guards: [
        {
          limiter,
          policy: (request) => (request.path === "/login" ? "login" : "api"),
          key: async (request) => Promise.resolve(`user:${request.header("x-user")}`),
          cost: (request) => Number(request.header("x-cost") ?? "1"),
        },
      ],
    });

    const login = await readDecision(await get(server, { "x-user": "ada" }, "/login"));
    assert.partialDeepStrictEqual(login, { policy: "login", key: "user:ada", remaining: 1 });

    const api = await readDecision(await get(server, { "x-user": "ada", "x-cost": "2" }));
    assert.partialDeepStrictEqual(api, { policy: "api", key: "user:ada", remaining: 1 });

    const peeked = await readDecision(await get(server, { "x-user": "ada", "x-cost": "0" }));
    assert.partialDeepStrictEqual(peeked, { allowed: true, remaining: 1 });
  });

  it("if a function returns an unknown policy, the default policy decides", async () => {
    const { limiter } = createSetup(undefined, {}, "login");
    const server = await serve({ guards: [{ limiter, policy: () => "gold", key: byUser }] });

    const response = await get(server);

    assert.match(response.headers.get("ratelimit-policy")!, /^"login";q=2;/);
    assert.equal((await readDecision(response)).policy, "login");
  });

  it("skipped requests are not counted and get no headers", async () => {
    const { limiter } = createSetup();
    const server = await serve({
      guards: [
        {
          limiter,
          policy: "login",
          key: byUser,
          skip: async (request) => request.path === "/health",
        },
      ],
    });

    for (let count = 0; count < 5; count += 1) {
      const response = await get(server, {}, "/health");
      assert.equal(response.status, 200);
      assert.equal(response.headers.get("ratelimit"), null);
      assert.equal(response.headers.get("ratelimit-policy"), null);
      assert.equal(await response.json(), null);
    }

    assert.match((await get(server)).headers.get("ratelimit")!, /^"login";r=1;/);
  });

  it("onDenied handles a denial, with the headers set", async () => {
    const { limiter } = createSetup();
    const server = await serve({
      guards: [{ limiter, policy: "login", key: byUser, cost: 2, onDenied: "answer" }],
    });

    assert.equal(await statusOf(server), 200);

    const response = await get(server);
    assert.equal(response.status, 418);
    assert.equal(response.headers.get("cache-control"), "no-store");
    assert.equal(response.headers.get("retry-after"), "60");
    assert.equal(await response.text(), "login", "onDenied answers with the name of the limit");
    assert.equal(server.handled(), 1);
  });

  it("onDenied can pass a request on", async () => {
    const { limiter } = createSetup();
    const server = await serve({
      guards: [{ limiter, policy: "login", key: byUser, cost: 3, onDenied: "pass" }],
    });

    const response = await get(server);

    assert.equal(response.status, 200);
    assert.equal((await readDecision(response)).allowed, false);
  });

  it("sends only Retry-After if the headers are turned off", async () => {
    const { limiter } = createSetup();
    const server = await serve({
      guards: [{ limiter, policy: "login", key: byUser, cost: 2, headers: false }],
    });

    for (const status of [200, 429]) {
      const response = await get(server);
      assert.equal(response.status, status);
      assert.deepEqual(fieldsOf(response), status === 429 ? { "retry-after": "60" } : {});
    }
  });

  it("trap 40: names no time if no wait helps, and tells the client not to retry", async () => {
    const guard = { limiter: createSetup().limiter, policy: "api", key: byUser };
    await guard.limiter.check({ policy: "api", key: "nobody" });
    const newestDraft = { "ratelimit-policy": '"api";q=3;w=30', ratelimit: '"api";r=2' };

    // A cost of 4 never fits into 3 units. The older formats need a time, so they are left out.
    for (const [options, expected] of [
      [{ legacyHeaders: true }, newestDraft],
      [{ headers: "draft-6" }, {}],
      [{ headers: "draft-7" }, {}],
      [{ headers: false }, {}],
    ] as const) {
      const response = await get(await serve({ guards: [{ ...guard, cost: 4, ...options }] }));
      assert.deepEqual(fieldsOf(response), { ...expected, "x-should-retry": "false" });
    }
  });

  it("sends X-RateLimit-Reset as a Unix time on request", async () => {
    const guard = { limiter: createSetup().limiter, policy: "login", key: byUser, cost: 2 };
    const server = await serve({ guards: [{ ...guard, legacyHeaders: "unix-time" }] });

    for (const status of [200, 429]) {
      const beforeMs = Date.now();
      const response = await get(server);
      // The window ends 60 s after the response was sent, by the real clock and rounded up to a second.
      const sentMs = 1_000 * (Number(response.headers.get("x-ratelimit-reset")) - 60);
      assert.equal(response.status, status);
      assert.ok(sentMs >= beforeMs && sentMs < Date.now() + 1_000, `${sentMs}`);
    }
  });

  for (const [options, expected] of HEADER_FORMATS) {
    it(`sends the headers of ${JSON.stringify(options)}`, async () => {
      const { limiter } = createSetup();
      const server = await serve({
        guards: [{ limiter, policy: "login", key: byUser, cost: 2, ...options }],
      });
      const fields = async () => fieldsOf(await get(server));

      assert.deepEqual(await fields(), expected);
      assert.deepEqual(await fields(), { ...expected, "retry-after": "60" });
    });
  }

  it("describes the tightest of several middlewares in the legacy headers", async () => {
    const guard = { limiter: createSetup().limiter, key: byUser, legacyHeaders: true };
    const server = await serve({
      guards: [
        { ...guard, policy: "login" },
        { ...guard, policy: "api" },
      ],
    });

    assert.equal((await get(server)).headers.get("x-ratelimit-limit"), "2");
  });
}
