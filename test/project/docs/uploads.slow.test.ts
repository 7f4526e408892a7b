// What docs/recipes/uploads.md says about Node and Express.

import assert from "node:assert/strict";
import { once } from "node:events";
import { stripTypeScriptTypes } from "node:module";
import { type AddressInfo, connect } from "node:net";
import { text } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import express from "express";
import { createLimiter, type LimiterOptions, manualClock, tokenBucket } from "tidegate";
import { rateLimit } from "tidegate/express";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";

test("a body is never larger than its Content-Length", async (t) => {
  const app = express().set("env", "test");
  app.post("/", express.raw({ type: () => true, inflate: false }), (req, res) => {
    res.end(`read ${req.body.length}`);
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;

  // Two requests follow each other on one connection, so a body that was read too far would swallow the second.
  const head = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n";
  const socket = connect(port, "127.0.0.1");
  socket.write(`${head}\r\nfour${head}Connection: close\r\n\r\nmore`);
  assert.deepEqual((await text(socket)).match(/read \d+/g), ["read 4", "read 4"]);

  const packed = { method: "POST", headers: { "content-encoding": "gzip" }, body: gzipSync("a") };
  assert.equal((await fetch(`http://127.0.0.1:${port}`, packed)).status, 415);
});

test("an upload that breaks off is charged only the bytes that have arrived", async (t) => {
  const code = stripTypeScriptTypes(
    codeBlocks("docs/recipes/uploads.md")[0]!.code.replace(/^import .*/gm, ""),
  );
  const onManualClock = (options: LimiterOptions) =>
    createLimiter({ ...options, clock: manualClock() });
  const scope = { express, createLimiter: onManualClock, tokenBucket, rateLimit };
  const { app, limiter } = new Function(...Object.keys(scope), `${code}; return { app, limiter };`)(
    ...Object.values(scope),
  );
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => server.close().closeAllConnections());
  const hasUsed = (bytes: number) =>
    eventually(async () => {
      const { limits } = await limiter.usage({ policy: "bytes", key: "127.0.0.1" });
      assert.equal(limits[0].used, bytes);
    });

  const socket = connect(server.address().port, "127.0.0.1");
  socket.write("POST /upload HTTP/1.1\r\nHost: a\r\nContent-Length: 60000\r\n\r\nfour");
  await hasUsed(60_000);

  socket.destroy();
  await hasUsed(4);
});
