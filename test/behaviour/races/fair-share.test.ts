// Eight processes take from one fair share, alone and in lists of two keys, and settle smaller costs. Some are killed
// meanwhile, and others repeat their calls.

import assert from "node:assert/strict";
import { test } from "node:test";
import { insist, startFleet } from "tidegate-test-support/fleet";
import { race, runRounds } from "tidegate-test-support/race";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { onlyLong } from "tidegate-test-support/size";
import { SHARED_UNITS } from "./policies.ts";

const DAY_MS = 86_400_000;

for (const position of ["one Redis", "a Cluster"]) {
  test(`all keys together stay within a fair share, in ${position}`, {
    skip: onlyLong || withoutRedis,
  }, async (t) => {
    const redis = position === "a Cluster" ? await startRedisCluster() : await startRedis();
    const fleet = await startFleet(redis);
    t.after(() => fleet.stop().then(() => redis.stop()));
    await runRounds(fleet, 1_500, async (round) => {
      let count = 0;
      let units = 0;
      await race(fleet, round, async (random, first) => {
        const id = `${round.seed}-${count++}`;
        const cost = random.between(1, 150);
        const plan = random.pick([undefined, "heavy"]);
        // New keys are allowed until the bucket is empty.
        const keys = [id, `${round.seed}-busy-${plan}-${random.below(4)}`].slice(
          0,
          random.between(1, 2),
        );
        const requests = keys.map((key) => ({ policy: "shared", key, cost, plan }));
        const held = await insist(first, (at) =>
          fleet.call(at, "reserve", requests, { id, ttl: "10m" }),
        );
        if (!held.allowed) return;
        const used = random.between(Math.ceil(cost / 2), cost);
        await insist(first + 3, (at) => fleet.call(at, "settle", held, used));
        units += used * keys.length;
      });
      assert.ok(units > 0.8 * SHARED_UNITS && units <= SHARED_UNITS, `${units} units`);
      const { limits } = await fleet.call(0, "peek", { policy: "shared", key: "other", cost: 0 });
      const counted = Math.ceil(limits[0]!.resetAfterMs / DAY_MS);
      assert.ok(counted >= units && counted <= SHARED_UNITS, `${counted} counted, of ${units}`);
    });
  });
}
