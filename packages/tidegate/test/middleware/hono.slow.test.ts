// The Hono middleware. It first runs the contract that all HTTP middlewares share, and then the cases that only Hono
// has. Of the policies of createSetup(), "api" is a bucket of 3 units, and "exports" has 2 permits.

import assert from "node:assert/strict";
import { once } from "node:events";
import { getRequestListener, type HttpBindings } from "@hono/node-server";
import { RESPONSE_ALREADY_SENT } from "@hono/node-server/utils/response";
import { Hono } from "hono";
import { cors } from "hono/cors";
import { streamText } from "hono/streaming";
import { type RateLimitOptions, rateLimit } from "tidegate/hono";
import { eventually } from "tidegate-test-support/eventually";
import { describe, it } from "vitest";
import { errorBody, listen, responseHeadersFor, seenInWeb, translator } from "./adapter.ts";
import { createSetup, proxyOptionsOf } from "./contract-setup.ts";
import { testMiddleware } from "./middleware-contract.ts";

/** More than "api" ever allows, so that the first request is already denied. */
const EXCESSIVE_COST = 4;

/** Turns the contract's options, which know no framework, into those for Hono. */
const optionsOf = translator<RateLimitOptions>({
  request: (c) => seenInWeb(c.req.raw),
  response: (_c, outcome) => outcome,
  answer: (c, decision) => c.text(decision.limitName, 418),
  pass: (_c, _decision, next) => next(),
});

testMiddleware({
  name: "Hono",
  proxySetting: /trustProxy: 1/,
  serve({ guards, answer, trustProxy }) {
    const app = new Hono().onError((error, c) => c.json(errorBody(error), 500));
    // The middleware takes IP ranges or a number of proxies, so the contract's booleans become 0 and 1.
    const proxies = proxyOptionsOf(trustProxy);
    for (const guard of guards) app.use(rateLimit({ ...optionsOf(guard), ...proxies }));
    app.all("*", async (c) =>
      Response.json(c.var.rateLimit ?? null, {
        status: await answer(seenInWeb(c.req.raw)),
        headers: responseHeadersFor(seenInWeb(c.req.raw)),
      }),
    );
    return listen(getRequestListener(app.fetch));
  },
});

describe("rateLimit on Hono", () => {
  it("keeps the headers of earlier middlewares in a denial", async () => {
    const app = new Hono().use(cors(), (c, next) => {
      c.header("x-trace", "7");
      return next();
    });
    app.use(
      rateLimit({
        limiter: createSetup().limiter,
        policy: "api",
        cost: EXCESSIVE_COST,
        ip: () => "::1",
      }),
    );

    const { status, headers } = await app.request("/");

    assert.equal(status, 429);
    assert.equal(headers.get("access-control-allow-origin"), "*");
    assert.equal(headers.get("x-trace"), "7");
  });

  it("keeps Content-Length with a permit, and adds none to a stream", async (t) => {
    const app = new Hono()
      .use(rateLimit({ limiter: createSetup().limiter, policy: "exports", key: () => "all" }))
      .get("/text", (c) => c.text("tide"))
      .get("/stream", (c) => streamText(c, async (stream) => void stream.write("tide")));
    const server = await listen(getRequestListener(app.fetch));
    t.onTestFinished(() => server.close());
    const read = async (path: string) => {
      const response = await fetch(server.url + path);
      return { body: await response.text(), contentLength: response.headers.get("content-length") };
    };

    assert.deepEqual(await read("/text"), { body: "tide", contentLength: "4" });
    assert.deepEqual(await read("/stream"), { body: "tide", contentLength: null });
  });

  it("reports the status of a handler that has written to Node's response itself", async (t) => {
    const outcomes: unknown[] = [];
    const refundWhen = (_c: unknown, outcome: unknown) => outcomes.push(outcome) === 0;
    const app = new Hono<{ Bindings: HttpBindings }>()
      .use(
        rateLimit({ limiter: createSetup().limiter, policy: "api", key: () => "all", refundWhen }),
      )
      .get("/", async (c) => {
        await once(c.env.outgoing.end("tide"), "close");
        return RESPONSE_ALREADY_SENT;
      });
    const server = await listen(getRequestListener(app.fetch));
    t.onTestFinished(() => server.close());

    assert.equal(await (await fetch(server.url)).text(), "tide");
    await eventually(() => assert.deepEqual(outcomes, [{ status: 200, sent: true }]));
  });

  it("releases the permit of an inner request that shares the bindings of Node", async (t) => {
    const inner = new Hono()
      .use(rateLimit({ limiter: createSetup().limiter, policy: "exports", key: () => "all" }))
      .get("/part", (c) => c.text("x"));
    const app = new Hono().get("/part", async (c) => {
      let page = "";
      for (let count = 0; count < 4; count += 1) {
        page += await (await inner.fetch(new Request(c.req.url), c.env)).text();
      }
      return c.text(page);
    });
    const server = await listen(getRequestListener(app.fetch));
    t.onTestFinished(() => server.close());

    assert.equal(await (await fetch(`${server.url}/part`)).text(), "xxxx");
  });

  it("takes the address of a test from the third argument of app.request()", async () => {
    const app = new Hono().use(rateLimit({ limiter: createSetup().limiter, policy: "api" }));
    app.get("/", (c) => c.text(c.var.rateLimit!.key));

    // There is no socket here. The third argument becomes `c.env`, where Deno passes the peer's address.
    const response = await app.request("/", {}, { remoteAddr: { hostname: "192.0.2.1" } });

    assert.equal(await response.text(), "192.0.2.1");
  });
});
