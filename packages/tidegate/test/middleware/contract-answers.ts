// The part of the middleware contract about responses, which runs against every framework. An allowed request reaches
// the handler, which answers with the decision as JSON. A denied one gets 429 and problem details. The clock stands
// still at the start of a window, and the policies are:
//
//   api      a bucket of 3 units, of which one returns in 10 s
//   login    2 units in a fixed window of a minute
//   both     the limits "burst", a bucket of 5 that refills in 5 s, and "daily", 2 units a day
//
// In the headers, q is the quota, w its window, r the remaining units, and t the seconds until there are more.

import assert from "node:assert/strict";
import { parseList } from "structured-headers";
import { fixedWindow } from "tidegate";
import { it } from "vitest";
import {
  byUser,
  createSetup,
  createWarningLog,
  get,
  readDecision,
  readFailure,
  type Serve,
  statusOf,
} from "./contract-setup.ts";

/** Returns the names of the items in a header. */
function namesIn({ headers }: Response, header: string) {
  return parseList(headers.get(header)!).map(([name]) => name);
}

/** Returns the units that each item of the header RateLimit has left. */
function remainingIn({ headers }: Response) {
  return parseList(headers.get("ratelimit")!).map(([name, parameters]) => ({
    name,
    remaining: parameters.get("r"),
  }));
}

/** @param problemType the Content-Type with which the framework sends problem details. */
export function describeAnswers(serve: Serve, problemType: string): void {
  it("leaves the caller's quota out of a response that a shared cache may reuse", async () => {
    const { limiter } = createSetup(undefined, {
      many: { limits: [fixedWindow({ limit: 99, window: "1m" })] },
    });
    const guard = { limiter, policy: "many", key: byUser, legacyHeaders: true };
    const server = await serve({ guards: [guard, { ...guard, key: () => "all" }] });

    for (const [name, value, isShared] of [
      ["Cache-Control", "public, max-age=60", true],
      ["Cache-Control", "max-age=0, S-MAXAGE=60", true],
      ["Cache-Control", "public", true],
      ["CDN-Cache-Control", "max-age=60", true],
      ["Cache-Control", "private, max-age=60", false],
      ["Cache-Control", "public, max-age=0", false],
      ["Cache-Control", "no-cache", false],
    ] as const) {
      const { headers } = await get(server, { "x-respond": JSON.stringify({ [name]: value }) });

      const quotaFields = [...headers.keys()].filter((field) => field.includes("ratelimit"));
      assert.equal(quotaFields.length, isShared ? 0 : 5, value);
      assert.equal(headers.get(name), value);
    }
  });

  it("passes requests with headers and the decision, up to the limit", async () => {
    const { limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "api", key: byUser }] });

    for (const remaining of [2, 1, 0]) {
      const response = await get(server, { "x-user": "ada" });
      assert.equal(response.status, 200);
      assert.equal(response.headers.get("ratelimit-policy"), '"api";q=3;w=30');
      assert.equal(response.headers.get("ratelimit"), `"api";r=${remaining};t=10`);
      assert.equal(response.headers.get("retry-after"), null);
      const decision = await readDecision(response);
      assert.equal(decision.remaining, remaining);
      assert.equal(decision.key, "ada");
      assert.equal(decision.policy, "api");
    }

    const denied = await get(server, { "x-user": "ada" });
    assert.equal(denied.status, 429);
    assert.equal(await statusOf(server, { "x-user": "bob" }), 200);
    assert.equal(server.handled(), 4, "three of ada, and one of bob");
  });

  it("answers a denial with 429, headers and problem details", async () => {
    const { clock, limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "api", key: byUser, cost: 3 }] });
    await get(server);
    clock.advanceMs(1_500);

    const response = await get(server);

    assert.equal(response.status, 429);
    assert.equal(response.headers.get("content-type"), problemType);
    assert.equal(response.headers.get("cache-control"), "no-store");
    assert.equal(response.headers.get("ratelimit-policy"), '"api";q=3;w=30');

    // Three units need 30 s, of which 1.5 s have passed. The rest is rounded up.
    assert.equal(response.headers.get("ratelimit"), '"api";r=0;t=29');
    assert.equal(response.headers.get("retry-after"), "29");

    assert.deepEqual(await response.json(), {
      type: "https://iana.org/assignments/http-problem-types#quota-exceeded",
      title: "Request cannot be satisfied as assigned quota has been exceeded",
      status: 429,
      detail: "Too many requests. Try again in 29 seconds.",
      "violated-policies": ["api"],
    });
  });

  it("answers a browser with a short page, and a client that names JSON with JSON", async () => {
    const { clock, limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "login", key: byUser, cost: 2 }] });
    await get(server);
    clock.advanceMs(23_000);

    const page = await get(server, { accept: "text/html,application/xml;q=0.9,*/*;q=0.8" });
    assert.equal(page.status, 429);
    assert.equal(page.headers.get("content-type"), "text/html; charset=utf-8");
    assert.equal(page.headers.get("cache-control"), "no-store");
    assert.equal(page.headers.get("retry-after"), "37", "the rest of the minute");
    assert.match(await page.text(), /<h1>Too many requests\. Try again in 37 seconds\.<\/h1>/);

    const json = await get(server, { accept: "application/json, text/html" });
    assert.equal(json.headers.get("content-type"), problemType);
  });

  it("calls a long wait a quota, and names the same wait in the header and in the body", async () => {
    const limits = [fixedWindow({ limit: 1, window: "28d", start: "first-request" })];
    const { limiter } = createSetup(undefined, { quota: { limits } });
    const server = await serve({ guards: [{ limiter, policy: "quota", key: byUser }] });
    await get(server);

    for (const accept of ["application/json", "text/html"]) {
      const response = await get(server, { accept });
      assert.equal(response.headers.get("retry-after"), String(20 * 86_400));
      assert.match(await response.text(), /Quota exceeded\. Try again in more than 20 days\./);
    }
  });

  it("allows again at Retry-After, and not a second earlier", async () => {
    const { clock, limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "login", key: byUser }] });
    clock.advanceMs(12_345);
    await get(server);
    await get(server);

    const seconds = Number((await get(server)).headers.get("retry-after"));
    assert.equal(seconds, 48, "the rest of the minute, rounded up");

    clock.advanceMs((seconds - 1) * 1_000);
    assert.equal(await statusOf(server), 429);
    clock.advanceMs(1_000);
    assert.equal(await statusOf(server), 200);
  });

  it("names the limit that denied, if the policy has several", async () => {
    const { limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "both", key: byUser }] });

    await get(server);
    await get(server);
    const response = await get(server);

    assert.equal(response.status, 429);
    assert.equal(response.headers.get("ratelimit-policy"), '"burst";q=5;w=5, "daily";q=2;w=86400');
    assert.match(response.headers.get("ratelimit")!, /^"daily";r=0;t=\d+$/);
    const problem = await readFailure(response);
    assert.deepEqual(problem["violated-policies"], ["daily"]);
  });

  it("sends no Retry-After if the cost exceeds the limit", async () => {
    const { limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "api", key: byUser, cost: 4 }] });

    const response = await get(server);

    assert.equal(response.status, 429);
    assert.equal(response.headers.get("retry-after"), null);
    assert.equal(response.headers.get("ratelimit"), '"api";r=3');
    const { detail } = await readFailure(response);
    assert.match(detail, /larger than the rate limit allows. Retrying will not help/);
  });

  it("counts HEAD and OPTIONS, and answers them without a body", async () => {
    const { limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "login", key: byUser }] });

    for (const { method, remaining } of [
      { method: "HEAD", remaining: 1 },
      { method: "OPTIONS", remaining: 0 },
    ]) {
      const response = await fetch(server.url, { method });
      assert.equal(response.status, 200);
      assert.match(response.headers.get("ratelimit")!, new RegExp(`^"login";r=${remaining};`));
    }

    const head = await fetch(server.url, { method: "HEAD" });
    assert.equal(head.status, 429);
    assert.equal(head.headers.get("content-type"), problemType);
    assert.equal(await head.text(), "");
    assert.equal((await fetch(server.url, { method: "OPTIONS" })).status, 429);
  });

  it("allows exactly the limit if many requests arrive at once", async () => {
    const { limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "api", key: byUser }] });

    const responses = await Promise.all(Array.from({ length: 25 }, () => get(server)));

    const allowed = responses.filter((response) => response.status === 200);
    assert.equal(allowed.length, 3);
    assert.equal(responses.filter((response) => response.status === 429).length, 25 - 3);
    assert.equal(server.handled(), 3);
  });

  it("lists both policies of stacked middlewares, and stops at the first denial", async () => {
    const { limiter } = createSetup();
    const { codes, onWarning } = createWarningLog();
    const server = await serve({
      guards: [
        { limiter, policy: "login", key: byUser, onWarning },
        { limiter, policy: "api", key: byUser, onWarning },
      ],
    });

    const response = await get(server);
    assert.equal(response.status, 200);
    assert.deepEqual(namesIn(response, "ratelimit-policy"), ["login", "api"]);
    assert.deepEqual(remainingIn(response), [
      { name: "login", remaining: 1 },
      { name: "api", remaining: 2 },
    ]);

    await get(server);
    const denied = await get(server);
    assert.equal(denied.status, 429);
    assert.match(denied.headers.get("ratelimit")!, /^"login";r=0;t=60$/);
    const api = await limiter.peek({ policy: "api", key: "nobody" });
    assert.equal(api.remaining, 1, "the second policy was not asked");
    assert.deepEqual(codes, []);
  });
}
