// The middleware contract on Koa.

import assert from "node:assert/strict";
import Koa from "koa";
import { type RateLimitOptions, rateLimit } from "tidegate/koa";
import { test } from "vitest";
import { errorBody, listen, responseHeadersFor, seenInNode, translator } from "./adapter.ts";
import { createSetup, get } from "./contract-setup.ts";
import { testMiddleware } from "./middleware-contract.ts";

const optionsOf = translator<RateLimitOptions>({
  request: seenInNode,
  response: (ctx) => ({ status: ctx.status, sent: ctx.res.writableFinished }),
  answer: (ctx, decision) => Object.assign(ctx, { status: 418, body: decision.limitName }),
  pass: (_ctx, _decision, next) => next(),
});

testMiddleware({
  name: "Koa",
  proxySetting: /trustProxy: 1/,
  serve({ guards, answer, trustProxy }) {
    const app = new Koa({ proxy: trustProxy !== false, maxIpsCount: trustProxy === 1 ? 1 : 0 });
    app.use((ctx, next) =>
      next().catch((error) => Object.assign(ctx, { status: 500, body: errorBody(error) })),
    );
    const ownSetting = (Array.isArray(trustProxy) || trustProxy === 0) && { trustProxy };
    for (const guard of guards) app.use(rateLimit({ ...optionsOf(guard), ...ownSetting }));
    app.use(async (ctx) => {
      ctx.set(responseHeadersFor(seenInNode(ctx)));
      ctx.status = await answer(seenInNode(ctx));
      ctx.body = JSON.stringify(ctx.state.rateLimit ?? null);
    });
    return listen(app.callback());
  },
});

test("Koa's own error handler keeps the headers", async (t) => {
  // The middleware must also compile in an application that has a type for its state.
  const app = new Koa<{ user: string }>();
  const onDenied = (ctx: Koa.Context) => ctx.throw(429);
  app.use(rateLimit({ limiter: createSetup().limiter, policy: "login", cost: 2, onDenied }));
  app.use((ctx) => ctx.throw(401));
  const server = await listen(app.callback());
  t.onTestFinished(server.close);

  for (const expected of [
    { status: 401, retryAfter: null },
    { status: 429, retryAfter: "60" },
  ]) {
    const { status, headers } = await get(server);
    assert.equal(status, expected.status);
    assert.equal(headers.get("ratelimit"), '"login";r=0;t=60');
    assert.equal(headers.get("retry-after"), expected.retryAfter);
  }
});
