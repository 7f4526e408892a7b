// schedule() waits for a reservation, runs a job, and then settles it. These tests cover jobs while the limiter closes,
// and after the process was busy. Each runs for the library, and for the client of a service, on a memory store with a
// manual clock. The policies allow one permit, 9 units, and one start a second.

import assert from "node:assert/strict";
import {
  concurrency,
  createLimiter,
  type Limiter,
  leakyBucket,
  memoryStore,
  type Requests,
  type Reservation,
  type Warning,
} from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { protocolOf } from "tidegate-test-support/stores";
import { describe, type TestContext, test } from "vitest";
import { connect, serve, upTo } from "../../../packages/client/test/support.ts";
import { PERMISSIONS } from "../../../packages/server/src/access/caller.ts";
import { hashToken } from "../../../packages/server/src/access/token.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { createManualTimer } from "../../../packages/tidegate/test/support/manual-timer.ts";

const policies = {
  permits: { limits: [concurrency({ limit: 1, ttl: "1h" })] },
  units: { limits: upTo(9) },
  paced: { limits: [leakyBucket({ rate: "1/s", queue: 9 })] },
};
const token = "worker";
const access = { callers: { worker: { permissions: PERMISSIONS, tokenHash: [hashToken(token)] } } };
const PERMIT = { policy: "permits", key: "k" };
const UNITS = { policy: "units", key: "k" };
const PACED = { policy: "paced", key: "k" };
const CLOSED = { code: "LIMITER_CLOSED" };

/** Opens a limiter, and another one that reads its counts. */
async function open(t: TestContext, kind: string) {
  const clock = createManualClock();
  const store = memoryStore({ clock });
  const warnings: Warning[] = [];
  const telemetry = { onWarning: (warning: Warning) => void warnings.push(warning) };

  // A job needs up to three calls before it starts or sleeps again. So the timer lets twice as many round trips
  // pass whenever it waits for the jobs.
  const timer = createManualTimer(clock, async () => {
    for (let call = 0; call < 6; call += 1)
      await limiter.peek(UNITS).then(() => new Promise(setImmediate));
  });

  const service =
    kind === "client" && (await serve(t, { policies, access }, { store: protocolOf(store) }));
  const create = (singleton: string): Limiter => {
    if (service)
      return connect(t, { url: service.url, token, telemetry, internal: { timer, clock } });
    const created = createLimiter({
      singleton,
      store,
      clock,
      policies,
      telemetry,
      internal: { timer },
    });
    t.onTestFinished(() => created.close());
    return created;
  };

  const [limiter, other] = [create("jobs"), create("other")];
  const left = async (request: typeof UNITS) =>
    (await other.peek({ ...request, cost: 0 })).remaining;
  return { limiter, clock, timer, warnings, left };
}

/** Starts a job that runs until `finish` is called. */
async function startJob(limiter: Limiter, requests: Requests) {
  const started = Promise.withResolvers<{ held: Reservation; signal: AbortSignal }>();
  const { promise, resolve: finish } = Promise.withResolvers<string>();
  const result = limiter.schedule(requests, (held, signal) => {
    started.resolve({ held, signal });
    return promise;
  });
  return { ...(await started.promise), result, finish };
}

/** Schedules a job, and asserts that close() rejects it before it starts. */
const assertNeverRuns = (limiter: Limiter, requests: Requests, { retry = true } = {}) =>
  assert.rejects(
    limiter.schedule(requests, () => assert.fail("the job ran"), { retry }),
    CLOSED,
  );

for (const kind of ["library", "client"]) {
  describe(`close() of the ${kind}`, () => {
    test("rejects waiting and new jobs, while running ones make calls, finish and settle", async (t) => {
      const { limiter, timer, left, warnings } = await open(t, kind);
      const [permitJob, unitsJob] = [
        await startJob(limiter, PERMIT),
        await startJob(limiter, UNITS),
      ];
      const waiting = [assertNeverRuns(limiter, PERMIT), assertNeverRuns(limiter, PERMIT)];
      await timer.advanceMs(0);

      const closed = limiter.close({ timeout: "1m" });
      await Promise.all([...waiting, assertNeverRuns(limiter, UNITS)]);

      assert.equal(await limiter.extend(permitJob.held), true);
      await limiter.block(PACED, "1m");
      assert.equal((await limiter.peek(PACED)).allowed, false);
      await limiter.settle(unitsJob.held, 4);

      for (const job of [permitJob, unitsJob]) job.finish("done");
      await closed;

      assert.equal(await left(PERMIT), 1);
      assert.equal(await left(UNITS), 9 - 4);
      assert.partialDeepStrictEqual(await permitJob.result, { value: "done" });
      assert.equal(permitJob.signal.aborted, false);
      assert.deepEqual(warnings, []);
      assert.equal(timer.size, 0);
      await assert.rejects(limiter.peek(UNITS), CLOSED);
    });

    for (const moment of ["is in flight", "waits for its slot"]) {
      test(`gives back a reservation that ${moment}`, async (t) => {
        const { limiter, timer, left } = await open(t, kind);
        const waitsForSlot = moment === "waits for its slot";
        // With the current slot taken, the job holds its reservation and sleeps until the next one.
        if (waitsForSlot) await limiter.check(PACED);
        const job = assertNeverRuns(limiter, [PACED, PERMIT, UNITS], { retry: false });
        if (waitsForSlot) await eventually(async () => assert.equal(await left(PERMIT), 0));

        await Promise.all([limiter.close({ timeout: "1m" }), job]);

        assert.equal(await left(PERMIT), 1);
        assert.equal(await left(UNITS), 9);
        assert.equal(timer.size, 0);
      });
    }

    for (const timeout of [0, "1ms"] as const) {
      test(`aborts a job after a timeout of ${timeout}, releases its permit and keeps its charge`, async (t) => {
        const { limiter, timer, left, warnings } = await open(t, kind);
        const job = await startJob(limiter, [PERMIT, UNITS]);

        await limiter.close({ timeout });

        assert.equal(job.signal.reason.code, CLOSED.code);
        assert.equal(await left(PERMIT), 1);
        assert.equal(await left(UNITS), 9 - 1);
        assert.equal(timer.size, 0);
        assert.deepEqual(
          warnings.map(({ code }) => code),
          timeout === 0 ? [] : ["TIDEGATE_CLOSE_TIMEOUT"],
        );

        job.finish("late");
        assert.partialDeepStrictEqual(await job.result, { value: "late" });
      });
    }

    test("ends at its timeout if a job awaits it", async (t) => {
      const { limiter, warnings } = await open(t, kind);
      await limiter.schedule(PERMIT, () => limiter.close({ timeout: "1ms" }));
      assert.match(warnings[0]!.message, /1 job or request after 1 ms.*inside a job/);
    });

    test("rejects wrong options, and stays open", async (t) => {
      const { limiter } = await open(t, kind);
      await assert.rejects(limiter.close({ timeout: "soon" }), /timeout.*"soon"/);
      await assert.rejects(limiter.close({ wait: 1 } as object), /wait/);
      assert.equal((await limiter.schedule(UNITS)).allowed, true);
    });
  });

  test(`the ${kind} keeps jobs apart whose slots became due in a busy moment`, async (t) => {
    const { limiter, clock, timer } = await open(t, kind);
    await limiter.check(PACED);
    const startUs = clock.now();
    const startTimesMs: number[] = [];
    const work = () => startTimesMs.push((clock.now() - startUs) / 1_000);
    const jobs = [1, 2].map(() => limiter.schedule(PACED, work));
    await eventually(() => assert.ok(timer.size > 0));

    // The process is busy for 5 s, in which both slots become due.
    clock.advanceMs(5_000);
    await timer.advanceMs(0);
    await jobs[0];
    await timer.advanceMs(1_000);
    await jobs[1];

    assert.deepEqual(startTimesMs, [5_000, 6_000]);
  });
}
