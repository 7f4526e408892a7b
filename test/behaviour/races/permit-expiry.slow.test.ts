// Permits of processes that work for longer than a ttl, or are killed. Eight processes compete for a few permits.
//
// A permit ends after its ttl, unless its holder extends it. "reserve" never does; "beginWork" runs a job in
// schedule(), which keeps extending it until "endWork". The processes of the fleet are addressed by their positions, 0
// to 7. All times are read from the clock of Redis, because that decides when a permit ends.
// @module-tag release

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { FLEET_SIZE, type Fleet, useFleet } from "tidegate-test-support/fleet";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import { nowMs } from "tidegate-test-support/units-in-redis";
import { describe, test } from "vitest";
import { LIMITS, TTL_MS } from "./policies.ts";

/** The processes whose jobs take all permits. */
const WORKERS = [0, 1, 2];
const JOB = { policy: "jobs", key: "work" };

describe("ttls of 8 processes", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let fleet: Fleet;
  useFleet((started) => ({ redis, fleet } = started));

  /** Retries until a permit is granted. Returns the time of the grant by the clock of Redis. */
  async function untilAllowed(ask: () => Promise<boolean>): Promise<number> {
    return eventually(async () => {
      if (!(await ask())) throw new Error("nothing was allowed");
      return nowMs(redis.client);
    });
  }

  test("trap 10: permits of killed holders return when their ttls end, and not before", async () => {
    let denials = 0;
    // On a busy machine the ttls may end before another process asks. That proves nothing, so try again.
    for (let attempt = 1; denials === 0 && attempt <= 20; attempt += 1) {
      denials = await denialsUntilReturn(`killed ${attempt}`);
    }
    assert.ok(denials > 0);
  });

  /** Kills the holders of all permits of a key. Returns the number of denials until the permits have returned. */
  async function denialsUntilReturn(key: string): Promise<number> {
    const holders = [0, 1, 2, 3];
    const asked = { policy: "expiring", key, cost: LIMITS.expiring / holders.length };
    const beforeMs = await nowMs(redis.client);
    const permits = await Promise.all(
      holders.map((position) => fleet.call(position, "reserve", asked)),
    );
    const afterMs = await nowMs(redis.client);
    assert.ok(permits.every(({ allowed }) => allowed));

    await Promise.all(holders.map((position) => fleet.kill(position)));
    const allPermits = { ...asked, cost: LIMITS.expiring };
    const denials: { readonly askedMs: number; readonly retryAfterMs: number | null }[] = [];
    const allowedMs = await untilAllowed(async () => {
      const askedMs = await nowMs(redis.client);
      const { allowed, retryAfterMs } = await fleet.call(4, "reserve", allPermits);
      if (!allowed) denials.push({ askedMs, retryAfterMs });
      return allowed;
    });

    assert.ok(allowedMs >= beforeMs + TTL_MS, "none is allowed before the ttls end");
    for (const { askedMs, retryAfterMs } of denials) {
      assert.ok(askedMs < afterMs + TTL_MS, "none is denied once the ttls have ended");
      const isInTime = retryAfterMs !== null && retryAfterMs <= TTL_MS;
      assert.ok(isInTime, `retry after ${retryAfterMs} ms`);
    }

    const { id } = permits[0]!;
    assert.equal(await fleet.call(5, "release", { ...asked, id }), false, "the ttl has ended");
    return denials.length;
  }

  /** Each process without a job asks for a permit once. */
  const countGrantsToOthers = async () => {
    const others = Array.from(
      { length: FLEET_SIZE - WORKERS.length },
      (_, index) => index + WORKERS.length,
    );
    const asks = others.map((position) => fleet.call(position, "reserve", JOB));
    return (await Promise.all(asks)).filter(({ allowed }) => allowed).length;
  };

  /** The other processes keep asking for more than two ttls. */
  async function assertOthersAreDenied(): Promise<void> {
    const begunMs = await nowMs(redis.client);
    let allowed = 0;
    await eventually(async () => {
      allowed += await countGrantsToOthers();
      assert.ok((await nowMs(redis.client)) > begunMs + 2.2 * TTL_MS);
    });
    assert.equal(allowed, 0, "no other holder was allowed for more than two ttls");
  }

  /** Call it right after the kill of one worker. */
  async function assertOnePermitReturns(): Promise<void> {
    const killedMs = await nowMs(redis.client);
    let allowed = 0;
    let lastDeniedMs = 0;
    await untilAllowed(async () => {
      const askedMs = await nowMs(redis.client);
      allowed = await countGrantsToOthers();
      if (allowed === 0) lastDeniedMs = askedMs;
      return allowed > 0;
    });
    assert.equal(allowed, 1, "the permit of the one that was killed, and no other");
    assert.ok(lastDeniedMs < killedMs + 2 * TTL_MS, "the permit returns within two ttls");
  }

  test("trap 10: work that takes longer than its ttl keeps its permit, until its process is killed", async () => {
    assert.equal(WORKERS.length, LIMITS.jobs);
    const jobs = WORKERS.map((position) =>
      fleet.call(position, "beginWork", JOB, `work-${position}`),
    );
    const killed = assert.rejects(jobs[0]!, /killed/);
    await eventually(async () => {
      for (const position of WORKERS) {
        assert.ok(await fleet.call(position, "isWorking", `work-${position}`));
      }
    });

    await assertOthersAreDenied();

    await fleet.kill(0);
    await assertOnePermitReturns();
    await killed;

    for (const position of [1, 2]) {
      await fleet.call(position, "endWork", `work-${position}`);
      const result = await jobs[position]!;
      assert.partialDeepStrictEqual(result, { allowed: true, value: "done" });
    }
    // Another process still holds the permit of the killed one.
    const { remaining } = await fleet.call(3, "peek", JOB);
    assert.equal(remaining, LIMITS.jobs - 1, "permits are given back when the work is done");
  });
});
