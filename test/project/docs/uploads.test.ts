// What docs/recipes/uploads.md says about Node and Express.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import express from "express";

test("a body is never larger than its Content-Length", async (t) => {
  const app = express().set("env", "test");
  app.post("/", express.raw({ type: () => true, inflate: false }), (req, res) => {
    res.end(`read ${req.body.length}`);
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  const head = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n";
  const socket = connect(port, "127.0.0.1");
  socket.write(`${head}\r\nfour${head}Connection: close\r\n\r\nmore`);
  assert.deepEqual((await text(socket)).match(/read \d+/g), ["read 4", "read 4"]);
  const packed = { method: "POST", headers: { "content-encoding": "gzip" }, body: gzipSync("a") };
  assert.equal((await fetch(`http://127.0.0.1:${port}`, packed)).status, 415);
});
