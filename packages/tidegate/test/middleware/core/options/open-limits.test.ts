import assert from "node:assert/strict";
import { test } from "vitest";
import { identifyCounts } from "../../../../src/middleware/core/options/open-limits.ts";
import { redisStore } from "../../../../src/redis.ts";

test("stores whose options hide their server have the same counts only with the same client", () => {
  const createSend = () => () => new Promise<never>(() => {});
  const send = createSend();
  const counts = identifyCounts(redisStore({ send }));

  assert.equal(identifyCounts(redisStore({ send })), counts);
  assert.notEqual(identifyCounts(redisStore({ send, prefix: "other" })), counts);
  assert.notEqual(identifyCounts(redisStore({ send: createSend() })), counts);
});
