// A Cloudflare Worker. The test replaces SERVICE_URL.

import { Hono } from "hono";
import { concurrency, createLimiter } from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import { rateLimit } from "tidegate/hono";
import { createClient } from "tidegate-client";
import { useLibrary } from "./library.mjs";

const limiter = createClient({ url: SERVICE_URL, timeout: "1m" });
const hello = () => new Response("hello");
const inMemory = createLimiter({
  policies: { short: { limits: [concurrency({ limit: 1, ttl: "2s" })] } },
});
const job = () => new Promise((resolve) => setTimeout(resolve, 20, "done"));

/** With "abandon", it responds while its jobs wait, and the runtime cancels them. */
async function schedule(one, { url }) {
  const query = new URL(url).searchParams;
  const run = () => one.schedule({ policy: "short", key: query.get("key") }, job);
  if (!query.has("abandon")) return new Response((await run()).value);
  const first = run();
  for (let times = 0; times < 3; times += 1) run();
  return new Response((await first).value);
}

const routes = {
  "/schedule/memory": (request) => schedule(inMemory, request),
  "/schedule/client": (request) => schedule(limiter, request),
  "/library": async () => Response.json(await useLibrary()),
  "/source": async () => new Response((await limiter.check({ policy: "api", key: "any" })).source),
  "/api": withRateLimit(hello, { limiter, policy: "api" }),
  "/jobs": withRateLimit(hello, { limiter, policy: "jobs" }),
  "/refund": new Hono().use(
    rateLimit({ limiter, policy: "api", cost: 2, refundWhen: () => true }),
    hello,
  ).fetch,
};

// biome-ignore lint/style/noDefaultExport: workerd calls the default export.
export default {
  fetch: (request, ...rest) => routes[new URL(request.url).pathname](request, ...rest),
};
