// Checks what docs/recipes/uploads.md says about Node and Express. The recipe charges an upload by its Content-Length
// before the body is read. That is safe only if a body cannot be larger, and fair only if the bytes that never arrive
// are given back. Raw sockets send the requests that fetch() cannot.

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

  // A compressed body could inflate beyond its length, so it is rejected.
  const gzipped = { method: "POST", headers: { "content-encoding": "gzip" }, body: gzipSync("a") };
  assert.equal((await fetch(`http://127.0.0.1:${port}`, gzipped)).status, 415);
});

/** Evaluates the page's first block, with `scope` in the place of its imports. The clock stands, so nothing refills. */
function loadUploadRecipe() {
  const code = stripTypeScriptTypes(
    codeBlocks("docs/recipes/uploads.md")[0]!.code.replace(/^import .*/gm, ""),
  );
  const onManualClock = (options: LimiterOptions) =>
    createLimiter({ ...options, clock: manualClock() });
  const scope = { express, createLimiter: onManualClock, tokenBucket, rateLimit };
  const evaluate = new Function(...Object.keys(scope), `${code}; return { app, limiter };`);
  return evaluate(...Object.values(scope));
}

test("an upload that breaks off is charged only the bytes that have arrived", async (t) => {
  const { app, limiter } = loadUploadRecipe();
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => server.close().closeAllConnections());
  const untilCharged = (bytes: number) =>
    eventually(async () => {
      const { limits } = await limiter.usage({ policy: "bytes", key: "127.0.0.1" });
      assert.equal(limits[0].used, bytes);
    });

  const socket = connect(server.address().port, "127.0.0.1");
  socket.write("POST /upload HTTP/1.1\r\nHost: a\r\nContent-Length: 60000\r\n\r\nfour");
  await untilCharged(60_000);

  socket.destroy();
  await untilCharged("four".length);
});
