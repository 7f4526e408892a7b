// The application of ../README.md in Hono, as a Cloudflare Worker, which ../javascript.test.ts compares with and
// without a rate limit. MOUNT says whether the limit is a middleware, a wrapper around the application, or absent. GET
// /test makes the application call itself through `app.request`.

import { Hono } from "hono";
import { contextStorage, getContext } from "hono/context-storage";
import { setCookie } from "hono/cookie";
import { cors } from "hono/cors";
import { timeout } from "hono/timeout";
import { validator } from "hono/validator";
import { withRateLimit } from "tidegate/fetch";
import { rateLimit } from "tidegate/hono";
import { assertAllowed, CORS, call, chunks, MOUNT, OPTIONS, TEXT, UP } from "./common.mjs";

const GZIP = { "content-encoding": "gzip" };
const app = new Hono().use(cors({ exposeHeaders: CORS.exposedHeaders }), contextStorage());
if (MOUNT === "middleware") app.use(rateLimit(OPTIONS));

// Routes that answer at once.
app.get("/plain", (c) => {
  setCookie(c, "a", "1");
  setCookie(c, "b", "2");
  return c.text("tide");
});
app.get("/items/:id", (c) => c.json([c.req.param(), c.req.query(), getContext().req.path]));
app.get("/empty", (c) => c.body(null, 204));
app.get("/redirect", (c) => c.redirect("/plain"));
app.get("/error", () => Promise.reject(new Error("broken")));

const parseJson = validator("json", (value) => value);
app.post("/echo", parseJson, (c) => c.json(c.req.valid("json")));
app.post("/upload", async (c) => c.json((await c.req.parseBody()).file.size));

// `call` asks the upstream, whose gate stays shut until after the timeout.
app.get("/timeout/:id", timeout(500), async (c) => c.text(await call(`gate/${c.req.param("id")}`)));

// The runtime compresses a body that has this header, unless encodeBody is "manual".
app.get("/long", (c) => c.text(TEXT, 200, GZIP));
app.get("/gzip", () => {
  const packed = new Response(TEXT).body.pipeThrough(new CompressionStream("gzip"));
  return new Response(packed, { headers: GZIP, encodeBody: "manual" });
});

app.all("/proxy/:path{.+}", ({ req }) => {
  const { method, body } = req.raw;
  return fetch(`${UP}/${req.param("path")}`, { method, body });
});

app.get("/socket", () => {
  const [webSocket, socket] = Object.values(new WebSocketPair());
  socket.accept();
  socket.addEventListener("message", ({ data }) => socket.send(data));
  return new Response(null, { status: 101, webSocket });
});

// /stream, /broken and /endless.
app.get("/:kind/:id", (c) => {
  const { kind, id } = c.req.param();
  const { readable, writable } = new TextEncoderStream();
  const sent = ReadableStream.from(chunks(kind, id)).pipeTo(writable);
  // Keep the Worker alive while it streams. /broken fails on purpose, and so does /endless when its caller leaves.
  c.executionCtx.waitUntil(sent.catch(() => {}));
  return c.body(readable);
});
app.onError((error, c) => c.text(error.message, error.status ?? 500));

const handle = MOUNT === "wrapper" ? withRateLimit(app.fetch, OPTIONS) : app.fetch;

// biome-ignore lint/style/noDefaultExport: workerd calls the default export.
export default {
  async fetch(request, ...rest) {
    if (!request.url.endsWith("/test")) return handle(request, ...rest);
    await assertAllowed(async (path) => (await app.request(path)).status);
    return new Response("passed");
  },
};
