// A sliding window keeps large requests apart from the small ones after them: in memory and on a real Redis.

import assert from "node:assert/strict";
import { slidingWindow } from "tidegate";
import { test } from "vitest";
import { inEveryWorld } from "../traps/worlds.ts";

const key = { policy: "api", key: "k" };

inEveryWorld("large costs", (world) => {
  test("a steady 60 a minute at the costs 10, 1, 1, 1, 1, 1 gets 95 % or more", async () => {
    const limiter = world.open({ api: { limits: [slidingWindow({ limit: 60, window: "1m" })] } });

    let allowed = 0;
    for (let round = 0; round < 20; round += 1) {
      for (const cost of [10, 1, 1, 1, 1, 1]) {
        if ((await limiter.check({ ...key, cost })).allowed) allowed += cost;
        await world.pass(2_500);
      }
    }
    assert.ok(allowed >= 0.95 * 300, `${allowed} of 300`);
  });
});
