// Trap 48: processes that wait in schedule take turns, although the one that releases a permit asks for it first.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { type Fleet, useFleet } from "tidegate-test-support/fleet";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import { nowMs } from "tidegate-test-support/units-in-redis";
import { describe, test } from "vitest";
import { LIMITS } from "./policies.ts";

/** Later jobs of the busy process. On a busy machine, a waiter may lose its position to some of them. */
const LATER = 10;

describe("turns of four processes", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  /** Returns the steps of a test on one key. `costOfLater` is that of the later jobs of process 0. */
  function useKey(key: string, costOfLater: number) {
    /** The process of each job that has not ended, by the job's name. */
    const open = new Map<string, number>();
    const begin = (position: number, name: string, cost: number) => {
      open.set(`${key} ${name}`, position);
      const job = fleet.call(
        position,
        "beginWork",
        { policy: "guarded", key, cost },
        `${key} ${name}`,
      );
      // The job of a killed process rejects.
      job.catch(() => undefined);
    };

    /** Resolves with the name of a job that holds its permits. */
    const untilRunning = () =>
      eventually(async () => {
        for (const [name, position] of open) {
          if (await fleet.call(position, "isWorking", name)) return name;
        }
        throw new Error("no job runs");
      });

    /** Resolves when Redis has recorded a waiter that came more than a second ago. */
    const untilOld = () =>
      eventually(async () => {
        const entry = await redis.client.getBuffer(`tidegate:v3:{guarded:${key}}:waiter`);
        const waitsSinceMs = entry!.readDoubleLE(0) / 1_000;
        assert.ok(waitsSinceMs < (await nowMs(redis.client)) - 1_000);
      });

    return {
      open,
      /** Process 0 holds all permits. The others then wait, and after them its later jobs. */
      async fill(positions: number[]) {
        begin(0, "first", LIMITS.guarded);
        await untilRunning();
        for (const position of positions) begin(position, `other ${position}`, LIMITS.guarded);
        await untilOld();
        for (let count = 0; count < LATER; count += 1) begin(0, `later ${count}`, costOfLater);
      },
      /** Ends one job after the other. Returns their processes. */
      async drain() {
        const order: number[] = [];
        while (open.size > 0) {
          const name = await untilRunning();
          const position = open.get(name)!;
          order.push(position);
          open.delete(name);
          await fleet.call(position, "endWork", name);
        }
        return order;
      },
    };
  }

  for (const cost of [LIMITS.guarded, 1]) {
    test(`trap 48: three jobs for all permits go before later ones with a cost of ${cost}`, async () => {
      const { fill, drain } = useKey(`cost ${cost}`, cost);
      await fill([1, 2, 3]);

      const order = await drain();

      assert.equal(order.at(-1), 0, order.join());
    });
  }

  test("a job with a larger plan passes the waiters of its own process and of another", async () => {
    const { fill, drain } = useKey("upgraded", LIMITS.guarded);
    await fill([1]);

    const request = { policy: "guarded", key: "upgraded", plan: "pro" };
    fleet.call(0, "beginWork", request, "pro").catch(() => undefined);

    await eventually(async () => assert.ok(await fleet.call(0, "isWorking", "pro")));
    await fleet.call(0, "endWork", "pro");
    await drain();
  });

  test("the jobs behind a waiter that was killed get their turns", async () => {
    const { open, fill, drain } = useKey("killed", LIMITS.guarded);
    await fill([1]);

    await fleet.kill(1);
    open.delete("killed other 1");

    assert.deepEqual(await drain(), Array(1 + LATER).fill(0));
  });
});
