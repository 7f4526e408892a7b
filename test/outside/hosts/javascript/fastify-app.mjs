// The application of ../README.md in Fastify, which ../javascript.test.ts compares with and without a rate limit. MOUNT
// says whether the limit is a plugin, a hook or absent. With "test" in place of a port, the program calls itself
// through `inject`, and ends.

import { AsyncLocalStorage } from "node:async_hooks";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import compress from "@fastify/compress";
import cors from "@fastify/cors";
import multipart from "@fastify/multipart";
import replyFrom from "@fastify/reply-from";
import websocket from "@fastify/websocket";
import Fastify from "fastify";
import { rateLimit, rateLimitHook } from "tidegate/fastify";
import { assertAllowed, CORS, call, chunks, MOUNT, OPTIONS, TEXT, UP } from "./common.mjs";

/** /items returns its value, to show that the asynchronous context survives the rate limit. */
const trace = new AsyncLocalStorage();
const app = Fastify();
await app.register(cors, CORS).register(compress).register(websocket);
await app.register(multipart, { limits: { fileSize: 10_000_000 } });
await app.register(replyFrom, { base: UP });
app.addHook("onRequest", (request, _reply, done) => trace.run(request.url, done));
if (MOUNT === "plugin") await app.register(rateLimit(OPTIONS));
if (MOUNT === "hook") app.addHook("preHandler", rateLimitHook(OPTIONS));

// Routes that answer at once.
app.get("/plain", (_, reply) => reply.header("set-cookie", ["a=1", "b=2"]).send("tide"));
app.get("/items/:id", ({ params, query, routeOptions }) => [
  params,
  query,
  routeOptions.url,
  trace.getStore(),
]);
app.get("/empty", (_, reply) => reply.code(204).send());
app.get("/redirect", (_, reply) => reply.redirect("/plain"));
app.get("/error", () => Promise.reject(new Error("broken")));
app.post("/echo", ({ body }) => body);
app.post("/upload", async (request) => (await (await request.file()).toBuffer()).length);

// `call` asks the upstream, whose gate stays shut until after the timeout.
app.get("/timeout/:id", { handlerTimeout: 500 }, ({ params }) => call(`gate/${params.id}`));

// Compressed by the plugin, and by the handler.
app.get("/long", () => TEXT);
app.get("/gzip", (_, reply) => reply.header("content-encoding", "gzip").send(gzipSync(TEXT)));

// The proxy's client rejects the header Expect.
const rewriteRequestHeaders = (_, { expect, ...headers }) => headers;
app.all("/proxy/*", ({ params }, reply) =>
  reply.from(`/${params["*"]}`, { rewriteRequestHeaders }),
);

app.get("/socket", { websocket: true }, (socket) =>
  socket.on("message", (text) => socket.send(text)),
);

// /stream, /broken and /endless.
app.get("/:kind/:id", { compress: false }, ({ params }) =>
  Readable.from(chunks(params.kind, params.id)),
);

if (process.argv[2] === "test") {
  await assertAllowed(async (path) => (await app.inject(path)).statusCode);
  process.exit();
}
await app.listen({ port: Number(process.argv[2]), host: "127.0.0.1" });
