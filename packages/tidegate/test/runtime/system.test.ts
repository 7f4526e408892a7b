import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { BACKGROUND } from "../../src/ports/timer.ts";
import { systemTimer } from "../../src/runtime/system.ts";

test("a background timer leaves the context of its request, and another timer keeps it", async () => {
  const storage = new AsyncLocalStorage<string>();
  const contexts: Record<string, unknown> = {};
  storage.run("request", () => {
    systemTimer.after(0, () => (contexts.background = storage.getStore()), BACKGROUND);
    systemTimer.after(0, () => (contexts.other = storage.getStore()));
  });

  await eventually(() => assert.equal(Object.keys(contexts).length, 2));
  assert.deepEqual(contexts, { background: undefined, other: "request" });
});
