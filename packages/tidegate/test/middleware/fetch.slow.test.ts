// withRateLimit() of "tidegate/fetch" wraps a handler from Request to Response. testMiddleware() runs the contract that
// all frameworks share. The other tests call the wrapped handler directly, for streamed bodies and for the client's
// address, which each runtime passes in its own way.
//
// The policy "api" has 3 units, and "exports" has 2 permits. The store sees a "settle" when a permit is released.

import assert from "node:assert/strict";
import { getRequestListener } from "@hono/node-server";
import { decisionOf, withRateLimit } from "tidegate/fetch";
import { describe, it } from "vitest";
import { listen } from "./adapter.ts";
import { createSetup, fail, remaining } from "./contract-setup.ts";
import { testMiddleware } from "./middleware-contract.ts";
import { createHandler } from "./web-adapter.ts";

testMiddleware({
  name: "fetch",
  losesHeadersOfErrors: true,
  proxySetting: /trustProxy: 1/,
  serve: (options) =>
    listen(
      getRequestListener(createHandler(withRateLimit, options), { overrideGlobalObjects: false }),
    ),
});

describe("withRateLimit", () => {
  const key = () => "nobody";
  const request = (init: RequestInit = {}) => new Request("http://shop.example/", init);

  /** Sends a request that takes a permit. The test writes the body of its response. */
  async function startStream({ method = "GET" } = {}) {
    const setup = createSetup();
    const { readable, writable } = new TransformStream();
    const handler = withRateLimit(() => new Response(readable), {
      limiter: setup.limiter,
      policy: "exports",
      key,
    });
    return { ...setup, writer: writable.getWriter(), response: await handler(request({ method })) };
  }

  it("holds a permit until a streamed body has ended", async () => {
    const { limiter, store, writer, response } = await startStream();
    const text = response.text();

    await writer.write(Buffer.from("report"));
    assert.equal(await remaining(limiter, "exports"), 1);

    await writer.close();
    assert.equal(await text, "report");
    await store.untilAsked("settle", 1);
  });

  it("releases the permit if the body is cancelled, fails, or is never read", async () => {
    const [cancelled, failed, unread, head] = await Promise.all([
      startStream(),
      startStream(),
      startStream(),
      startStream({ method: "HEAD" }),
    ]);

    await cancelled.response.body!.getReader().cancel();
    await failed.writer.abort(new Error("broken on purpose"));
    await assert.rejects(failed.response.text(), /on purpose/);

    for (const { store } of [cancelled, failed, unread, head]) await store.untilAsked("settle", 1);
  });

  it("counts each call if one Request is sent several times at once", async () => {
    const { limiter } = createSetup();
    const handler = withRateLimit(() => new Response(), { limiter, policy: "api", key });

    const responses = await Promise.all(
      Array(4)
        .fill(request())
        .map((same) => handler(same)),
    );

    assert.deepEqual(
      responses.map(({ status }) => status),
      [200, 200, 200, 429],
    );
  });

  it("adds headers to an immutable response, also if one Request is sent twice", async () => {
    const { limiter } = createSetup();
    const handler = withRateLimit(() => Response.redirect("http://shop.example/new"), {
      limiter,
      policy: "api",
      key,
      onWarning: fail,
    });

    const same = request();
    await handler(same);
    const { status, headers } = await handler(same);

    assert.equal(status, 302);
    assert.equal(headers.get("ratelimit"), '"api";r=1;t=10');
  });

  it("reads the address from Bun, Deno or the option, and Cloudflare's header only on Cloudflare", async () => {
    const options = { limiter: createSetup().limiter, policy: "api" };
    const echoKey = (received: Request, _server?: unknown) =>
      new Response(decisionOf(received)!.key);

    /** `server` is the second argument that a runtime passes to the handler. */
    const keyOf = async (server: unknown, moreOptions = {}) => {
      const headers = { "cf-connecting-ip": "192.0.2.9" };
      const handler = withRateLimit(echoKey, { ...options, ...moreOptions });
      const response = await handler(request({ headers }), server);
      return response.text();
    };

    const bunServer = { requestIP: () => ({ address: "::ffff:192.0.2.1" }) };
    assert.equal(await keyOf(bunServer), "192.0.2.1");

    const denoInfo = { remoteAddr: { hostname: "192.0.2.2" } };
    assert.equal(await keyOf(denoInfo), "192.0.2.2");

    const ip = (_request: Request, address: string) => address;
    assert.equal(await keyOf("2001:db8::1", { ip }), "2001:db8::/64");

    // Outside Cloudflare, any client could send its header, so no address is left.
    await assert.rejects(keyOf(undefined), { field: "key" });
    assert.throws(() => withRateLimit(echoKey, { ...options, trustProxy: true as never }), {
      field: "trustProxy",
    });
  });

  it("takes an address of the option ip for the peer if X-Forwarded-For lacks it", async () => {
    const codes: string[] = [];
    const handler = withRateLimit(
      (received, _ip: string) => new Response(decisionOf(received)!.key),
      {
        limiter: createSetup().limiter,
        policy: "api",
        ip: (_request, address) => address,
        onWarning: ({ code }) => codes.push(code),
      },
    );
    const headers = { "x-forwarded-for": "203.0.113.7, 198.51.100.1" };
    const keyOf = async (ip: string) => (await handler(request({ headers }), ip)).text();

    assert.equal(await keyOf("203.0.113.7"), "203.0.113.7");
    assert.equal(await keyOf("10.0.0.7"), "198.51.100.1");
    assert.deepEqual(codes, []);

    assert.equal(await keyOf("192.0.2.7"), "192.0.2.7");
    assert.deepEqual(codes, ["TIDEGATE_FORWARDED_FOR_IGNORED"]);
  });
});
