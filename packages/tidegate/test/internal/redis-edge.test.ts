// "tidegate/redis" in the Edge runtime. test/outside/frameworks builds and runs it in Next.js.

import assert from "node:assert/strict";
import { test } from "vitest";
import { redisStore } from "../../src/internal/redis-edge.ts";

test("a URL is rejected with the setting for Node's runtime", () => {
  assert.throws(() => redisStore({ url: "redis://127.0.0.1:1" }), {
    field: "url",
    message: /runtime: "nodejs".*@upstash\/redis/,
  });
});
