// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them.
//
// These tests show which requests credit can cover, and which need the store. Two nodes share a `LIMIT` of 100 a
// minute. `nodes.left()` reads the store. checkNow() returns undefined if it cannot decide on credit.

import assert from "node:assert/strict";
import { calendarWindow } from "tidegate";
import { test } from "vitest";
import {
  CREDIT,
  createNodes,
  FORGIVE_UNIT_MS,
  LIMIT,
  REQUEST,
  sendChecks,
} from "./credit-nodes.ts";

for (const { store, cluster } of [
  { store: "one server", cluster: false },
  { store: "a Redis Cluster", cluster: true },
]) {
  test(`a list with an exact policy takes all or nothing, on ${store}`, async () => {
    const nodes = await createNodes({}, { cluster });
    const quota = 25;
    nodes.limiter.setPolicy("exact", { limits: [calendarWindow({ limit: quota, per: "day" })] });
    const list = [REQUEST, { policy: "exact", key: "all" }];

    let allowed = 0;
    for (let round = 0; round < 4; round += 1) {
      const burst = Promise.all(Array.from({ length: 15 }, () => nodes.limiter.check(list)));
      await nodes.timer.advanceMs(1_000);
      allowed += (await burst).filter((decision) => decision.allowed).length;
    }
    await nodes.close();

    assert.equal(allowed, quota);
    assert.equal(await nodes.left(), LIMIT - quota);
  });
}

test("a list across the slots of a Redis Cluster is decided on credit", async () => {
  const nodes = await createNodes({}, { cluster: true });
  nodes.store.calls.length = 0;

  const { source } = await nodes.limiter.check([REQUEST, { ...REQUEST, key: "other" }]);

  assert.equal(source, "credit");
  assert.deepEqual(nodes.store.calls, []);
  await nodes.close();
});

test("if memory is full, new keys go to the store, and no debt is forgotten", async () => {
  const nodes = await createNodes({}, { maxBytes: 100_000 });
  const checkNow = (key: string) => nodes.limiter.checkNow({ ...REQUEST, key });
  await sendChecks(nodes, { key: "k", times: CREDIT });

  for (let index = 0; index < 1_000; index += 1) checkNow(`${index}`);
  assert.equal(checkNow("new"), undefined);
  assert.equal(checkNow("k"), undefined);

  // Time forgives the debts of one unit, which makes room.
  await nodes.timer.advanceMs(FORGIVE_UNIT_MS + 100);
  assert.equal(checkNow("new")?.allowed, true);
  await nodes.close();
});

test("a credit below one unit is reported once, and the limit is exact", async () => {
  const warnings: string[] = [];
  const telemetry = {
    onWarning: ({ message }: { message: string }) => void warnings.push(message),
  };
  const nodes = await createNodes({ maxOvershoot: 0.03 }, { count: 4, telemetry });

  assert.equal(await sendChecks(nodes, { times: LIMIT + 20 }), LIMIT);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0]!, /Policy api .* saves nothing.* 0.03 × 100 ÷ 4 is less than one unit/);
  await nodes.close();
});
