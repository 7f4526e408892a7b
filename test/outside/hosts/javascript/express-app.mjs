// The application of ../README.md in Express. With "test" in place of a port, it runs supertest.

import { AsyncLocalStorage } from "node:async_hooks";
import { pipeline } from "node:stream";
import { gzipSync } from "node:zlib";
import compression from "compression";
import timeout from "connect-timeout";
import cors from "cors";
import express from "express";
import expressWs from "express-ws";
import { createProxyMiddleware } from "http-proxy-middleware";
import multer from "multer";
import supertest from "supertest";
import { rateLimit } from "tidegate/express";
import { assertAllowed, CORS, call, chunks, MOUNT, OPTIONS, TEXT, UP } from "./common.mjs";

const trace = new AsyncLocalStorage();
const { app } = expressWs(express());
app.use(cors(CORS), compression());
app.use((req, _res, next) => trace.run(req.url, next));
if (MOUNT) app.use(rateLimit(OPTIONS));

app.get("/plain", (_req, res) => res.cookie("a", "1").cookie("b", "2").send("tide"));
app.get("/items/:id", (req, res) =>
  res.json([req.params, req.query, req.route.path, trace.getStore()]),
);
app.get("/empty", (_req, res) => res.sendStatus(204));
app.get("/redirect", (_req, res) => res.redirect("/plain"));
app.get("/error", () => Promise.reject(new Error("broken")));
app.post("/echo", express.json(), (req, res) => res.json(req.body));
app.post("/upload", multer().single("file"), (req, res) => res.json(req.file.size));
app.get("/timeout/:id", timeout("500ms"), (req, res) => {
  // This handler never responds, and connect-timeout does not either once the caller has left.
  res.on("close", () => res.end());
  return call(`gate/${req.params.id}`);
});
app.get("/long", (_req, res) => res.send(TEXT));
app.get("/gzip", (_req, res) => res.set("content-encoding", "gzip").send(gzipSync(TEXT)));
app.use("/proxy", createProxyMiddleware({ target: UP }));
app.ws("/socket", (socket) => socket.on("message", (text) => socket.send(text)));
app.get("/:kind/:id", ({ params }, res) => pipeline(chunks(params.kind, params.id), res, () => {}));
app.use((error, _req, res, _next) => res.status(error.status ?? 500).send(error.message));

if (process.argv[2] === "test") {
  await assertAllowed(async (path) => (await supertest(app).get(path)).status);
  process.exit();
}
app.listen(process.argv[2], "127.0.0.1");
