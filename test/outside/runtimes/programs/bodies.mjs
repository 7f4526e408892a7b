// A server for Bun, Deno and workerd. GET /MOUNT/BODY sends a body, with a permit unless MOUNT is "plain".

import { Hono } from "hono";
import { concurrency, createLimiter } from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import { rateLimit } from "tidegate/hono";

const LARGE = new Uint8Array(6 * 2 ** 20);
const limiter = createLimiter({
  policies: { jobs: { limits: [concurrency({ limit: 1, ttl: "1h" })] } },
});
const options = { limiter, policy: "jobs", key: () => "all" };

/** Writes the bytes to a stream, in a later tick of the event loop. */
function later(bytes, { readable, writable } = new TransformStream()) {
  const writer = writable.getWriter();
  setTimeout(() => writer.write(bytes).then(() => writer.close()), 20);
  return readable;
}

const bodies = {
  text: () => new Response("tide"),
  bytes: () => new Response(LARGE.subarray(0, 300_000)),
  stream: () => new Response(later(LARGE)),
  large: () => new Response(LARGE),
  // Only for workerd.
  fixed: () => new Response(later(LARGE.subarray(0, 9), new FixedLengthStream(9))),
  "fixed-large": () => new Response(later(LARGE, new FixedLengthStream(LARGE.length))),
  "stale-header": () => new Response(later(LARGE), { headers: { "content-length": "5000000" } }),
  compressed: () => new Response(LARGE, { headers: { "content-encoding": "gzip" } }),
  encoded: () =>
    new Response(LARGE, { headers: { "content-encoding": "x" }, encodeBody: "manual" }),
};
const send = ({ url }) => bodies[url.split("/").at(-1)]();
const mounts = {
  plain: send,
  wrapper: withRateLimit(send, options),
  hono: new Hono().use(rateLimit(options), (c) => send(c.req)).fetch,
  source: () => new Response(),
};

// biome-ignore lint/style/noDefaultExport: the runtime calls the default export.
export default {
  fetch: (request, ...rest) => mounts[request.url.split("/")[3]](request, ...rest),
};
