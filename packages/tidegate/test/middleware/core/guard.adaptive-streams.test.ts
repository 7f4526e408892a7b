// The latency of a streamed response ends when it begins. The limiter's own clock shows how long the stream lasts.

import assert from "node:assert/strict";
import { request, type ServerResponse } from "node:http";
import { test } from "node:test";
import express from "express";
import { rateLimit } from "tidegate/express";
import { withRateLimit } from "tidegate/fetch";
import { listen } from "../adapter.ts";
import { createSetup, get } from "../contract-setup.ts";

const options = { policy: "load", key: () => "backend" };

async function endLate(
  { limiter, clock, store }: ReturnType<typeof createSetup>,
  end: () => Promise<unknown>,
) {
  const peek = () => limiter.peek({ policy: "load", key: "backend" });
  assert.equal((await peek()).remaining, 7, "the stream holds its permit");
  clock.advanceMs(300_000);
  await end();
  await store.untilAsked("settle", 1);
  assert.equal((await peek()).limit, 9);
}

test("a long stream of Node is a fast success", async (t) => {
  const setup = createSetup();
  let open: ServerResponse;
  const app = express().use(rateLimit({ limiter: setup.limiter, ...options }), (_req, res) => {
    open = res;
    res.write("first");
  });
  const server = await listen(app);
  t.after(server.close);
  const response = await get(server);
  await endLate(setup, () => open.end() && response.text());
});

test("a long stream of a Response is a fast success", async () => {
  const setup = createSetup();
  const { readable, writable } = new TransformStream();
  const handler = withRateLimit(() => new Response(readable), {
    limiter: setup.limiter,
    ...options,
  });
  const text = (await handler(new Request("http://localhost/"))).text();
  await endLate(setup, () => Promise.all([writable.close(), text]));
});

for (const [ending, expected] of [
  ["ends", 9],
  ["is abandoned", 8],
] as const) {
  test(`a slow upload that ${ending} is no latency of the backend`, async (t) => {
    const { limiter, clock, store } = createSetup();
    const begun = Promise.withResolvers<void>();
    const app = express().use(rateLimit({ limiter, ...options }), (req, res) => {
      req.resume().on("end", () => res.end());
      begun.resolve();
    });
    const server = await listen(app);
    t.after(server.close);
    const upload = request(server.url, { method: "POST" }, (res) => res.resume());
    upload.on("error", () => {}).write("first");
    await begun.promise;
    clock.advanceMs(300_000);
    const now = performance.now.bind(performance);
    t.mock.method(performance, "now", () => now() + 300_000);
    if (ending === "ends") upload.end();
    else upload.destroy();
    await store.untilAsked("settle", 1);
    assert.equal((await limiter.peek({ policy: "load", key: "backend" })).limit, expected);
  });
}
