// The helpers for a server action of Next.js, which has headers but no request: clientIp(), rateLimitHeaders() and
// denialMessage(). `trustProxy` says how many entries of X-Forwarded-For, from the right, were written by our own
// proxies, or which addresses those have. test/outside/frameworks runs Next.js itself.

import assert from "node:assert/strict";
import { denialMessage, rateLimitHeaders } from "tidegate";
import { clientIp, withRateLimit } from "tidegate/next";
import { describe, test } from "vitest";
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

describe("if trustProxy lists the address of the proxy", () => {
  const trustProxy = ["2001:db8:1:2::7"];
  const request = new Request("http://shop.example", { headers });
  /** Answers with the client's address. A server may show the peer of the connection in the second argument. */
  const createRoute = () =>
    withRateLimit((request, _server: object) => new Response(clientIp(request)), {
      limiter,
      policy: "api",
      trustProxy,
      onWarning() {},
    });

  test("clientIp returns the address before the proxy's", () => {
    assert.equal(clientIp(headers, { trustProxy }), "192.0.2.1");
  });

  test("a route trusts the header under Next.js, which never shows the peer", async () => {
    const nextContext = { params: {} };
    const response = await createRoute()(request, nextContext);
    assert.equal(await response.text(), "192.0.2.1");
  });

  test("a route fails if the server shows a socket that has lost its address", async () => {
    const nodeBindings = { incoming: { socket: {} } };
    await assert.rejects(createRoute()(request, nodeBindings), { field: "key" });
  });
});

const WRONG_TRUST_PROXY = {
  "an empty list": [],
  "a name in place of a range": ["loopback"],
  "a range that does not begin at its first address": ["10.0.0.1/8"],
  "a number in a list": [1],
  "a range outside a list": "10.0.0.0/8",
  "too many proxies": 17,
};

for (const [name, trustProxy] of Object.entries(WRONG_TRUST_PROXY)) {
  test(`trustProxy rejects ${name}, with an example of a range`, () => {
    assert.throws(
      () => clientIp(headers, { trustProxy: trustProxy as never }),
      /trustProxy.*10.0.0.0\/8/,
    );
  });
}

test("an IP range that contains everybody lets no client choose its address", async () => {
  const trustProxy = ["0.0.0.0/0"];
  const forged = new Headers({ "x-forwarded-for": "203.0.113.9, 192.0.2.1, 10.0.0.1" });
  const route = withRateLimit((request) => new Response(clientIp(request)), {
    limiter,
    policy: "api",
    trustProxy,
  });

  const response = await route(new Request("http://shop.example", { headers: forged }));

  assert.equal(await response.text(), "192.0.2.1");
  assert.equal(clientIp(forged, { trustProxy }), "192.0.2.1");
});

test("clientIp without options, or with a promise of headers, shows the right call", () => {
  const remedy = /write clientIp\(await headers\(\), { trustProxy: 1 }\)/;
  assert.throws(() => clientIp(headers as never), remedy);
  assert.throws(() => clientIp(Promise.resolve(headers) as never, { trustProxy: 1 }), remedy);
});

test("clientIp without X-Forwarded-For says that the proxy must set it", () => {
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

test("denialMessage rounds the wait up, and speaks of a quota if it is long", () => {
  const millisecondsByMessage = {
    "Too many requests. Try again in 1 second.": 1,
    "Too many requests. Try again in 119 seconds.": 119_000,
    "Too many requests. Try again in 3 minutes.": 120_001,
    "Too many requests. Try again in 119 minutes.": 7_140_000,
    "Quota exceeded. Try again in 2 hours.": 7_200_000,
    "Quota exceeded. Try again in 20 days.": 1_728_000_000,
    "Quota exceeded. Try again in more than 20 days.": 1_728_000_001,
  };

  for (const [message, retryAfterMs] of Object.entries(millisecondsByMessage)) {
    assert.equal(denialMessage({ ...denied, retryAfterMs }), message);
  }
});

test("denialMessage says if no wait helps, and does not blame the caller for an outage", () => {
  assert.match(denialMessage(denied), /Retrying will not help/);
  assert.match(
    denialMessage({ ...denied, source: "overload", retryAfterMs: 1 }),
    /^The service is unavailable/,
  );
});
