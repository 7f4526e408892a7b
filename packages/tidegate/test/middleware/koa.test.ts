// The middleware contract on Koa.

import Koa from "koa";
import { type RateLimitOptions, rateLimit } from "tidegate/koa";
import { errorBody, listen, seenInNode, translator } from "./adapter.ts";
import { testMiddleware } from "./middleware-contract.ts";

const optionsOf = translator<RateLimitOptions>({
  request: seenInNode,
  response: (ctx) => ({ status: ctx.status, sent: ctx.res.writableFinished }),
  answer: (ctx, decision) => Object.assign(ctx, { status: 418, body: decision.limitName }),
  pass: (_ctx, _decision, next) => next(),
});

testMiddleware({
  name: "Koa",
  proxySetting: /maxIpsCount/,
  serve({ guards, answer, trustProxy }) {
    const app = new Koa({ proxy: trustProxy !== false, maxIpsCount: trustProxy === 1 ? 1 : 0 });
    app.use((ctx, next) =>
      next().catch((error) => Object.assign(ctx, { status: 500, body: errorBody(error) })),
    );
    for (const guard of guards) app.use(rateLimit(optionsOf(guard)));
    app.use(async (ctx) => {
      ctx.status = await answer(seenInNode(ctx));
      ctx.body = JSON.stringify(ctx.state.rateLimit ?? null);
    });
    return listen(app.callback());
  },
});
