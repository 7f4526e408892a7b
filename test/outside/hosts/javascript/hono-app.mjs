// The application of ../README.md in Hono, as a Cloudflare Worker. GET /test runs `app.request`.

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

app.get("/plain", (c) => {
  setCookie(c, "a", "1");
  setCookie(c, "b", "2");
  return c.text("tide");
});
app.get("/items/:id", (c) => c.json([c.req.param(), c.req.query(), getContext().req.path]));
app.get("/empty", (c) => c.body(null, 204));
app.get("/redirect", (c) => c.redirect("/plain"));
app.get("/error", () => Promise.reject(new Error("broken")));
const json = validator("json", (value) => value);
app.post("/echo", json, (c) => c.json(c.req.valid("json")));
app.post("/upload", async (c) => c.json((await c.req.parseBody()).file.size));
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
app.get("/:kind/:id", (c) => {
  const { kind, id } = c.req.param();
  const { readable, writable } = new TextEncoderStream();
  const sent = ReadableStream.from(chunks(kind, id)).pipeTo(writable);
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
