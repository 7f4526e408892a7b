// Checks what docs/recipes/bullmq.md says about BullMQ itself, without Tidegate. recipes.test.ts runs this program
// where that package is installed. Each check has a queue of its own, whose jobs are named after their customers.

import assert from "node:assert/strict";
import { once } from "node:events";
import { DelayedError, Queue, Worker } from "bullmq";

const connection = { host: "127.0.0.1", port: Number(process.env.REDIS_PORT) };
const HOUR_MS = 3_600_000;
/** BullMQ's own limiter, as an option of a worker: one job an hour. */
const limiter = { max: 1, duration: HOUR_MS };

/**
 * Adds a job for each customer, and runs `test` with a worker. `pauseMs` pauses the queue, and `globalMax` limits its
 * jobs an hour. The other options are those of the worker.
 */
async function withWorker(
  name,
  { customers, pauseMs, globalMax, work = async () => {}, ...options },
  test,
) {
  const queue = new Queue(name, { connection });
  if (globalMax) await queue.setGlobalRateLimit(globalMax, HOUR_MS);
  if (pauseMs) await queue.rateLimit(pauseMs);
  const jobs = await queue.addBulk(customers.map((customer) => ({ name: customer, data: {} })));
  const worker = new Worker(name, work, { connection, ...options });
  await test({ queue, worker, jobs });
  await Promise.all([worker.close(true), queue.close()]);
}

async function checkLimiterCountsWholeQueue() {
  await withWorker(
    "whole",
    { customers: ["ada", "bob"], limiter },
    async ({ queue, worker, jobs }) => {
      await once(worker, "completed");
      assert.ok((await queue.getRateLimitTtl(1)) > 0);
      assert.equal(await jobs[1].getState(), "waiting", "its limiter counts the whole queue");
    },
  );
}

/** `queue.rateLimit()` pauses only a queue that has a limit. */
async function checkPauseNeedsLimit() {
  for (const { name, options, nextJob } of [
    { name: "no-limit", options: {}, nextJob: "ada" },
    { name: "worker-limit", options: { limiter }, nextJob: undefined },
    { name: "global-limit", options: { globalMax: 100 }, nextJob: undefined },
    { name: "no-pause", options: { limiter, globalMax: 100, pauseMs: 0 }, nextJob: "ada" },
  ]) {
    const paused = { customers: ["ada"], pauseMs: HOUR_MS, autorun: false, ...options };
    await withWorker(name, paused, async ({ worker }) => {
      const job = await worker.getNextJob("token", { block: false });
      assert.equal(job?.name, nextJob, `the job during a pause, with ${name}`);
    });
  }
}

async function checkDelayedJob() {
  const runs = [];
  /** Delays the first job once, and completes all later runs. */
  async function work(job, token) {
    runs.push(job.name);
    if (runs.length > 1) return;

    await job.moveToDelayed(Date.now() + 1, token);
    throw new DelayedError();
  }

  await withWorker("delayed", { customers: ["first", "second"], work }, async ({ worker }) => {
    const completed = [];
    await new Promise((resolve) => {
      worker.on("completed", (job) => {
        completed.push(job);
        if (completed.length === 2) resolve();
      });
    });

    assert.deepEqual(runs, ["first", "second", "first"], "a delayed job loses its place");
    assert.deepEqual(
      completed.map((job) => job.attemptsMade),
      [1, 1],
      "and uses no attempt",
    );
  });
}

await checkLimiterCountsWholeQueue();
await checkPauseNeedsLimit();
await checkDelayedJob();
