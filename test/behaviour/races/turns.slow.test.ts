// Processes that wait in schedule() take turns, although the one that releases a permit can ask for it first (trap 48
// in test/README.md). Redis stores the oldest waiter of a key, and much younger waiters of other processes yield to it.
// In each test, process 0 holds all permits and has more jobs waiting. A job begins with "beginWork", and holds its
// permits until the test ends it.
// @module-tag release

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { type Fleet, useFleet } from "tidegate-test-support/fleet";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import { nowMs } from "tidegate-test-support/units-in-redis";
import { describe, test } from "vitest";
import { LIMITS } from "./policies.ts";

/** Later jobs of the busy process. On a busy machine, a waiter may lose its position to some of them. */
const LATER_JOBS = 10;

describe("turns of four processes", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  /** Returns the steps of a test on one key. `costOfLater` is that of the later jobs of process 0. */
  function stepsFor(key: string, costOfLater: number) {
    /** The process of each job that has not ended, by the job's name. */
    const openJobs = new Map<string, number>();
    /** The time in Redis at which the later jobs of process 0 began. */
    let laterJobsAtMs = 0;
    const begin = (position: number, name: string, cost: number) => {
      openJobs.set(`${key} ${name}`, position);
      const job = fleet.call(
        position,
        "beginWork",
        { policy: "jobs", key, cost },
        `${key} ${name}`,
      );
      // The job of a killed process rejects.
      job.catch(() => undefined);
    };

    /** Resolves with the name of a job that holds its permits. */
    const untilRunning = () =>
      eventually(async () => {
        for (const [name, position] of openJobs) {
          if (await fleet.call(position, "isWorking", name)) return name;
        }
        throw new Error("no job runs");
      });

    /** Returns the time at which the waiter that Redis has recorded began to wait. */
    const waitsSinceMs = async () => {
      const entry = await redis.client.getBuffer(`tidegate:v3:{jobs:${key}}:waiter`);
      // The entry begins with the start of the wait, as a double in microseconds.
      return entry!.readDoubleLE(0) / 1_000;
    };

    /** Resolves when Redis has recorded a waiter that came more than a second ago. */
    const untilWaiterIsOld = () =>
      eventually(async () => {
        assert.ok((await waitsSinceMs()) < (await nowMs(redis.client)) - 1_000);
      });

    /**
     * Redis records only the oldest waiter. When that one starts, the next has no position until it asks again. This
     * resolves when it has one, or at once if only process 0 is left.
     */
    const untilNextWaiterIsRecorded = async () => {
      if ([...openJobs.values()].every((position) => position === 0)) return;
      await eventually(async () => assert.ok((await waitsSinceMs()) < laterJobsAtMs));
    };

    return {
      openJobs,
      /** Process 0 holds all permits. The others then wait, and after them its later jobs. */
      async queueJobs(positions: number[]) {
        begin(0, "first", LIMITS.jobs);
        await untilRunning();
        for (const position of positions) begin(position, `other ${position}`, LIMITS.jobs);
        await untilWaiterIsOld();
        laterJobsAtMs = await nowMs(redis.client);
        for (let count = 0; count < LATER_JOBS; count += 1) begin(0, `later ${count}`, costOfLater);
      },
      /** Ends one job after the other. Returns their processes. */
      async finishAllJobs() {
        const order: number[] = [];
        while (openJobs.size > 0) {
          const name = await untilRunning();
          const position = openJobs.get(name)!;
          order.push(position);
          openJobs.delete(name);
          if (position !== 0) await untilNextWaiterIsRecorded();
          await fleet.call(position, "endWork", name);
        }
        return order;
      },
    };
  }

  for (const cost of [LIMITS.jobs, 1]) {
    test(`trap 48: three jobs for all permits go before later ones with a cost of ${cost}`, async () => {
      const { queueJobs, finishAllJobs } = stepsFor(`cost ${cost}`, cost);
      await queueJobs([1, 2, 3]);

      const order = await finishAllJobs();

      // Without turns, process 0 would run all its jobs first, and another would be last.
      assert.equal(order.at(-1), 0, order.join());
    });
  }

  test("a job with a larger plan passes the waiters of its own process and of another", async () => {
    const { queueJobs, finishAllJobs } = stepsFor("upgraded", LIMITS.jobs);
    await queueJobs([1]);

    const request = { policy: "jobs", key: "upgraded", plan: "pro" };
    fleet.call(0, "beginWork", request, "pro").catch(() => undefined);

    await eventually(async () => assert.ok(await fleet.call(0, "isWorking", "pro")));
    await fleet.call(0, "endWork", "pro");
    await finishAllJobs();
  });

  test("the jobs behind a waiter that was killed get their turns", async () => {
    const { openJobs, queueJobs, finishAllJobs } = stepsFor("killed", LIMITS.jobs);
    await queueJobs([1]);

    await fleet.kill(1);
    openJobs.delete("killed other 1");

    assert.deepEqual(await finishAllJobs(), Array(1 + LATER_JOBS).fill(0));
  });
});
