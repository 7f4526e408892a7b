// A Worker that serves the calls of a limiter on Durable Objects.

import { env, waitUntil } from "cloudflare:workers";
import { durableObjectStore } from "tidegate/cloudflare";
import { answerCall, openLimiter } from "./limiter-calls.mjs";

export { TidegateCounts } from "tidegate/cloudflare";

const limiter = openLimiter(durableObjectStore({ binding: env.COUNTS, waitUntil }));

// biome-ignore lint/style/noDefaultExport: a Worker needs one
export default {
  async fetch(request) {
    if (request.method === "GET") return new Response();
    return new Response(await answerCall(limiter, await request.text()));
  },
};
