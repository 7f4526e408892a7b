// A handler on Node can also pass its header fields to writeHead(). The middleware contract covers the other ways.

import assert from "node:assert/strict";
import express from "express";
import { limitRequests } from "tidegate/express";
import { it } from "vitest";
import { listen } from "../adapter.ts";
import { get } from "../contract-setup.ts";

it("reads the arguments of writeHead(), and keeps the application's own RateLimit", async (t) => {
  const app = express().use(limitRequests({ limit: 9, window: "1m" }));
  app.get("/object", (_req, res) =>
    res.writeHead(200, "OK", { "Cache-Control": "max-age=9" }).end(),
  );
  app.get("/list", (_req, res) => res.writeHead(200, ["Cache-Control", "max-age=9"]).end());
  app.get("/cdn", (_req, res) => res.writeHead(200, { "CDN-Cache-Control": "max-age=9" }).end());
  app.get("/own", (_req, res) => res.set({ "Cache-Control": "max-age=9", RateLimit: "own" }).end());
  const server = await listen(app);
  t.onTestFinished(server.close);

  for (const [path, expected] of Object.entries({
    "/object": null,
    "/list": null,
    "/cdn": null,
    "/own": "own",
  })) {
    const { headers } = await get(server, {}, path);
    assert.equal(headers.get("ratelimit"), expected, path);
    assert.equal(headers.get("cache-control") ?? headers.get("cdn-cache-control"), "max-age=9");
  }
});
