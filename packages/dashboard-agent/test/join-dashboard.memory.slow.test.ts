import assert from "node:assert/strict";
import { HeapBudget } from "tidegate-control";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { test, vi } from "vitest";
import { setUp } from "./support.ts";

test("if the changes do not fit into the heap, the warning names that cause", {
  skip: withoutRedis,
}, async (t) => {
  const { join, setOverride, warnings } = await setUp(t);
  await setOverride("ada", { plan: "pro" });
  const room = vi.spyOn(HeapBudget.prototype, "maxBytesTo").mockReturnValue(-1);
  t.onTestFinished(() => room.mockRestore());

  await join();
  assert.match(warnings.join(), /do not apply: this process has no memory for more changes/);
  assert.doesNotMatch(warnings.join(), /until Redis is reachable/);
});
