// The errors for ioredis-mock. The objects here have the shape of its version 8.13.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "vitest";
import { redisStore } from "../src/redis.ts";

test("a mock as the client is rejected, with the advice to test in memory", () => {
  const client = { evalsha() {}, defineCommand() {} } as never;
  assert.throws(() => redisStore({ client }), /test in memory/);
});

test("a mock in place of the module is rejected in the same way", (t) => {
  const require = createRequire(import.meta.url);
  require("ioredis");
  const loaded = require.cache[require.resolve("ioredis")]!;
  const { exports } = loaded;
  loaded.exports = { Command: {} };
  t.onTestFinished(() => {
    loaded.exports = exports;
  });

  assert.throws(() => redisStore({ url: "redis://host" }), /test in memory/);
});
