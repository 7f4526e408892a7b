// The options of a store do not say which database it uses, so only its adapter tells two of them apart.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { test } from "vitest";
import { CENTURY, openNode, REQUEST } from "./support.ts";

test("in an outage, a node continues the count of its own database", async () => {
  const limits = [fixedWindow({ limit: 100, window: CENTURY })];
  const database = createMapDatabase();
  let isDown = false;
  const compareAndSet: typeof database.compareAndSet = (key, change) =>
    isDown ? Promise.reject(new Error("down")) : database.compareAndSet(key, change);
  const node = openNode({ get: database.get, compareAndSet }, { limits, onStoreFailure: "local" });
  const other = openNode(createMapDatabase(), { limits, onStoreFailure: "local" });

  await node.check({ ...REQUEST, cost: 5 });
  await other.check({ ...REQUEST, cost: 100 });
  isDown = true;

  assert.partialDeepStrictEqual(await node.check(REQUEST), { remaining: 94, source: "fallback" });
});
