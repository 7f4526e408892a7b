// The helpers for a server action of Next.js, which has headers but no request: clientIp(), rateLimitHeaders() and
// denialMessage(). `trustProxy` says how many entries of X-Forwarded-For, from the right, were written by our own
// proxies, or which addresses those have. test/outside/frameworks runs Next.js itself.

import assert from "node:assert/strict";
import { denialMessage, rateLimitHeaders } from "tidegate";
import { clientIp, withRateLimit } from "tidegate/next";
import { test } from "vitest";
import { createSetup } from "./contract-setup.ts";

const { limiter } = createSetup();
/** The client 192.0.2.1 has come through the proxy 2001:db8:1:2::7. */
const headers = new Headers({ "x-forwarded-for": "192.0.2.1, 2001:db8:1:2::7" });
/** The policy "api" holds 3 units, so no wait would help this request. */
const denied = await limiter.check({ policy: "api", key: "ada", cost: 4 });

test("clientIp returns the key of a route handler from the headers alone", async () => {
  const request = new Request("http://shop.example", { headers });
  const options = { trustProxy: 1, ipv6Prefix: 48 };
  const route = withRateLimit((request) => new Response(clientIp(request)), {
    limiter,
    policy: "api",
    key: clientIp,
    ...options,
  });

  assert.equal(clientIp(headers, options), await (await route(request)).text());
  assert.equal(clientIp(request, { trustProxy: 2 }), "192.0.2.1");
});

test("IP ranges trust a hidden peer, but not one that has disconnected", async () => {
  const trustProxy = ["2001:db8:1:2::7"];
  const route = withRateLimit((request, _server: object) => new Response(clientIp(request)), {
    limiter,
    policy: "api",
    trustProxy,
    onWarning() {},
  });
  const request = new Request("http://shop.example", { headers });

  assert.equal(clientIp(headers, { trustProxy }), "192.0.2.1");
  // Next.js passes only `params` as the second argument, and hides the peer.
  assert.equal(await (await route(request, { params: {} })).text(), "192.0.2.1");

  const disconnectedPeer = { incoming: { socket: {} } };
  await assert.rejects(route(request, disconnectedPeer), { field: "key" });
});

test("a wrong trustProxy is rejected with an example of a range", () => {
  for (const wrong of [[], ["loopback"], ["10.0.0.1/8"], [1], "10.0.0.0/8", 17])
    assert.throws(
      () => clientIp(headers, { trustProxy: wrong as never }),
      /trustProxy.*10.0.0.0\/8/,
    );
});

test("an IP range that contains everybody causes a warning", async () => {
  const codes: string[] = [];
  const route = withRateLimit(() => new Response(), {
    limiter,
    policy: "api",
    trustProxy: ["0.0.0.0/0"],
    onWarning: ({ code }) => codes.push(code),
  });

  await route(new Request("http://shop.example", { headers }));

  assert.deepEqual(codes, ["TIDEGATE_TRUST_PROXY_TRUE"]);
});

test("a wrong call names the right one", () => {
  const remedy = /write clientIp\(await headers\(\), { trustProxy: 1 }\)/;
  assert.throws(() => clientIp(headers as never), remedy);
  assert.throws(() => clientIp(Promise.resolve(headers) as never, { trustProxy: 1 }), remedy);
  assert.throws(
    () => clientIp(new Headers(), { trustProxy: 1 }),
    /make your proxy set that header/,
  );
});

test("rateLimitHeaders() without the description of the policy names the right call", () => {
  assert.throws(() => rateLimitHeaders(denied, undefined as never), {
    code: "INVALID_OPTION",
    message: /write rateLimitHeaders\(decision, limiter.describe/,
  });
});

test("denialMessage rounds the wait up", () => {
  const millisecondsByWords = {
    "1 second": 1,
    "119 seconds": 119_000,
    "3 minutes": 120_001,
    "2 hours": 7_200_000,
    "30 days": 2_591_000_000,
  };

  for (const [wait, retryAfterMs] of Object.entries(millisecondsByWords)) {
    assert.equal(
      denialMessage({ ...denied, retryAfterMs }),
      `Too many requests. Try again in ${wait}.`,
    );
  }
});

test("denialMessage says if no wait helps, and does not blame the caller for an outage", () => {
  assert.match(denialMessage(denied), /Retrying will not help/);
  assert.match(
    denialMessage({ ...denied, source: "overload", retryAfterMs: 1 }),
    /^The service is unavailable/,
  );
});
