// A key gets a lease only if that saves the store work.

import assert from "node:assert/strict";
import { test } from "node:test";
import { tokenBucket } from "tidegate";
import { createHybridNodes } from "./hybrid-nodes.ts";

const limits = [tokenBucket({ capacity: 100, refill: "100/h" })];
const KEY = { policy: "api", key: "k" };

for (const asList of [false, true]) {
  const kind = asList ? "a list" : "a check";

  test(`only a busy key gets spare units: ${kind}`, async () => {
    const nodes = createHybridNodes(limits, {}, { asList, rareRequests: 2 });
    for (let count = 1; count <= 5; count += 1) {
      await nodes.check("k", 5);
      assert.equal(await nodes.left(), 100 - 5 * count);
      await nodes.timer.advanceMs(600);
    }
    assert.ok(nodes.events.every(({ kind }) => kind === "granted"));
    await nodes.allowed(3);
    assert.equal(nodes.limiter.checkNow(KEY)?.source, "lease");
    await nodes.close();
  });
}

for (const [capacity, refill, perSecond, leases] of [
  [1_000, "1000/s", 5, true],
  [1_000, "10/s", 5, false],
  [1_000, "10/s", 20, true],
  [20, "10/s", 100, false],
  [20, "100/s", 200, true],
] as const) {
  test(`${perSecond} requests a second under ${capacity} at ${refill} get ${leases ? "" : "no "}leases`, async () => {
    const nodes = createHybridNodes(
      [tokenBucket({ capacity, refill })],
      {},
      { rareRequests: "default" },
    );
    for (let sent = 0; sent < 4 * perSecond; sent += 1) {
      if (sent === 2 * perSecond) nodes.store.calls.length = 0;
      await nodes.check("k");
      await nodes.timer.advanceMs(1_000 / perSecond);
    }
    assert.deepEqual([...new Set(nodes.store.calls)], [leases ? "lease" : "decide"]);
    await nodes.close();
  });
}
