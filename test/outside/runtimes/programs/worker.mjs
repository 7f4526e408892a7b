// A Cloudflare Worker. The test replaces SERVICE_URL.

import { Hono } from "hono";
import { withRateLimit } from "tidegate/fetch";
import { rateLimit } from "tidegate/hono";
import { createClient } from "tidegate-client";
import { useLibrary } from "./library.mjs";

const limiter = createClient({ url: SERVICE_URL, deadline: "1m" });
const hello = () => new Response("hello");
const routes = {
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
