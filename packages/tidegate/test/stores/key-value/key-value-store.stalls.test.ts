// A write may hang in the database, and land long after its caller was denied.

import assert from "node:assert/strict";
import { concurrency, fixedWindow } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { test } from "vitest";
import { CENTURY, openNode, REQUEST, remainingOf } from "./support.ts";

const LIMITS = {
  units: fixedWindow({ limit: 100, window: CENTURY }),
  permits: concurrency({ limit: 100, ttl: "10m" }),
};

for (const [name, limit] of Object.entries(LIMITS)) {
  test(`a reservation of ${name} whose write lands after its cancellation takes nothing`, {
    tags: "long",
  }, async () => {
    const database = createMapDatabase();
    let stalled: { key: string; land: () => unknown } | undefined;
    const compareAndSet: typeof database.compareAndSet = (key, change) => {
      if (stalled !== undefined || change.value === "ping")
        return database.compareAndSet(key, change);
      stalled = { key, land: () => database.compareAndSet(key, change) };
      return new Promise(() => {});
    };
    const node = openNode({ get: database.get, compareAndSet }, { limits: [limit] });

    assert.equal((await node.reserve({ ...REQUEST, cost: 100 })).source, "fail-closed");
    await eventually(() => assert.ok(database.entries.has(stalled!.key)));
    await stalled!.land();

    assert.equal(await eventually(() => remainingOf(node)), 100);
  });
}
