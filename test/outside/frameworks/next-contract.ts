// Tests the built Next.js application in the working directory. frameworks.test.ts creates it from the files of
// docs/start/http.md and starts this file. Next.js runs in this process, so a test can supply a route handler without a
// new build. The page allows 3 requests a minute to /api/hello, and 1,000 pages with a refill of 5 a second.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { withRateLimit } from "tidegate/next";
import { test } from "vitest";
import { listen } from "../../../packages/tidegate/test/middleware/adapter.ts";
import { createSetup, get } from "../../../packages/tidegate/test/middleware/contract-setup.ts";
import { testMiddleware } from "../../../packages/tidegate/test/middleware/middleware-contract.ts";
import {
  createHandler,
  type Handler,
} from "../../../packages/tidegate/test/middleware/web-adapter.ts";

const require = createRequire(resolve("package.json"));
const app = require("next")({ dev: false, quiet: true });
await app.prepare();
const { NextResponse } = require("next/server");

/** The application's catch-all route finds this map as a global, and calls the handler for its Host header. */
const handlers = new Map<string, Handler>();
Object.assign(globalThis, { handlers });

/** Serves the application on a new port, where its catch-all route calls `handler`. */
async function serve(handler: Handler) {
  const server = await listen(app.getRequestHandler());
  handlers.set(new URL(server.url).host, handler);
  return server;
}

testMiddleware({
  name: "Next.js",
  losesHeadersOfErrors: true,
  proxySetting: /trustProxy: 1/,
  hidesAddress: true,
  serve: (options) => serve(createHandler(withRateLimit, { ...options, trustProxy: 1 })),
});

test("the start page limits a route strictly, and pages generously", async (t) => {
  const server = await serve(async () => new Response("Hello"));
  t.onTestFinished(server.close);

  for (let link = 0; link < 12; link++) {
    const { status, headers } = await get(server, {}, `/shop/${link}`);
    assert.equal(status, 200);
    // An empty bucket of 1,000 refills in 200 seconds.
    assert.equal(headers.get("ratelimit-policy"), '"pages";q=1000;w=200');
  }

  for (const left of [2, 1, 0]) {
    const { status, headers } = await get(server, {}, "/api/hello");
    assert.equal(status, 200);
    assert.equal(headers.get("ratelimit")?.split(";")[1], `r=${left}`);
  }
  assert.equal((await get(server, {}, "/api/hello")).status, 429);
});

test("refundWhen receives the status of redirect() and notFound()", async () => {
  const { redirect, notFound } = require("next/navigation");
  const statuses: number[] = [];

  // Both functions work by throwing an error, which Next.js turns into a response.
  for (const handler of [() => redirect("/new"), notFound]) {
    const limited: Handler = withRateLimit(handler, {
      limiter: createSetup().limiter,
      policy: "api",
      key: () => "k",
      refundWhen: (_request, { status }) => {
        statuses.push(status);
        return true;
      },
    });
    await assert.rejects(limited(new Request("http://shop.example")));
  }

  assert.deepEqual(statuses, [307, 404]);
});

test("rejects a permit in a proxy, and options without a source for the key", async () => {
  // `exports` limits concurrency. A proxy returns before the route has run, so it cannot hold the permit.
  const options = { limiter: createSetup().limiter, policy: "exports" };
  const proxy = () => NextResponse.next();

  assert.throws(() => withRateLimit(proxy, options), { field: "trustProxy" });
  await assert.rejects(
    withRateLimit(proxy, { ...options, key: () => "k" })(new Request("http://shop.example")),
    /wrap the route handler/,
  );
});
