import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { createRequire } from "node:module";
import { test } from "vitest";

test("shared work has no context, even if a request has loaded the library", async () => {
  const storage = new AsyncLocalStorage<string>();
  await storage.run("request", async () => {
    const { outsideRequest } = createRequire(import.meta.url)(
      "../../src/runtime/outside-request.ts",
    );

    const inherited = await outsideRequest(() => Promise.resolve().then(() => storage.getStore()));
    const own = outsideRequest(() => storage.run("own", () => storage.getStore()));

    assert.equal(inherited, undefined);
    assert.equal(own, "own");
    assert.equal(storage.getStore(), "request");
  });
});
