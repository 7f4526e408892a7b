// A Worker that allows three requests from an IP address, and then one a minute, over all its isolates.

import { env, waitUntil } from "cloudflare:workers";
import { createLimiter, tokenBucket } from "tidegate";
import { durableObjectStore } from "tidegate/cloudflare";
import { withRateLimit } from "tidegate/fetch";

export { TidegateCounts } from "tidegate/cloudflare";

const limiter = createLimiter({
  store: durableObjectStore({ binding: env.COUNTS, waitUntil }),
  policies: { api: { limits: [tokenBucket({ capacity: 3, refill: "1/m" })] } },
});

// biome-ignore lint/style/noDefaultExport: a Worker needs one
export default { fetch: withRateLimit(() => new Response("hello\n"), { limiter, policy: "api" }) };
