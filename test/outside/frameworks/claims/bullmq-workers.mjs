// Checks what docs/recipes/bullmq.md says about its own two workers. recipes.test.ts runs this program beside their
// files. The worker for mail runs in this process, and delays a job that is denied. The worker for reports runs as a
// child: it sends the id of the job that it starts, and finishes that job when it gets a message.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { Queue } from "bullmq";
import { calendarWindow, concurrency, tokenBucket } from "tidegate";

const { connection, limiter, worker } = await import(`${process.cwd()}/worker.ts`);
const [mail, reports] = ["mail", "reports"].map((name) => new Queue(name, { connection }));

function addThreeJobs(queue, customer) {
  return queue.addBulk(["a", "b", "c"].map((name) => ({ name, data: { customer, mails: 1 } })));
}

/** Waits until all jobs have a state, and returns their current data. */
async function waitForState(queue, jobs, state) {
  for (const job of jobs) {
    for (let tries = 0; (await job.getState()) !== state; tries += 1) {
      assert.ok(tries < 1_000, `job ${job.name} of ${queue.name} is not ${state}`);
      await setTimeout(20);
    }
  }
  return Promise.all(jobs.map(({ id }) => queue.getJob(id)));
}

/** On a busy machine, the first connection can take longer than a call may. */
async function waitForRedis() {
  for (let tries = 0; tries < 20 && (await limiter.ping().catch(() => true)); tries += 1) {
    await setTimeout(500);
  }
}

/** A block pauses all jobs of its key. When they return together, the third does not fit and is delayed again. */
async function checkBlock() {
  const all = { policy: "mail", key: "all" };
  limiter.setPolicy("mail", {
    timeout: "1s",
    limits: [tokenBucket({ capacity: 2, refill: "1/h" })],
  });
  await limiter.block(all, "10m");
  const paused = await waitForState(mail, await addThreeJobs(mail, all.key), "delayed");
  await limiter.reset(all);
  for (const job of paused) await job.promote();
  await waitForState(mail, paused.slice(0, 2), "completed");
  const [third] = await waitForState(mail, paused.slice(2), "delayed");
  assert.equal(third.attemptsStarted, 2);
  assert.equal(third.attemptsMade, 0, "a delay uses no attempt");
}

/** Under a used-up monthly quota, jobs return within a minute, and so find a top-up. */
async function checkTopUp() {
  const grace = { policy: "mail", key: "grace" };
  limiter.setPolicy("mail", {
    timeout: "1s",
    limits: [calendarWindow({ limit: 1, per: "month" })],
  });
  await limiter.check(grace);
  const unpaid = await waitForState(mail, await addThreeJobs(mail, grace.key), "delayed");
  limiter.setOverride("mail", grace.key, { limits: [calendarWindow({ limit: 4, per: "month" })] });
  for (const job of unpaid) {
    assert.ok(job.delay > 0 && job.delay <= 60_000, `delayed by ${job.delay} ms`);
    await job.promote();
  }
  await waitForState(mail, unpaid, "completed");
}

/** SIGTERM arrives while one job runs and two wait in the queue, where they hold up no other customer. */
async function checkShutdown() {
  limiter.setPolicy("reports", { timeout: "1s", limits: [concurrency({ limit: 1, ttl: "1m" })] });
  const isFree = async () => (await limiter.peek({ policy: "reports", key: "ada" })).allowed;
  const jobs = await addThreeJobs(reports, "ada");
  const child = fork("reports.ts");
  process.once("exit", () => child.kill("SIGKILL"));
  const [runningId] = await once(child, "message");
  const { running, waiting } = Object.groupBy(jobs, ({ id }) =>
    id === runningId ? "running" : "waiting",
  );
  await waitForState(reports, waiting, "delayed");

  child.kill("SIGTERM");
  // BullMQ may move a due job on to "waiting", so the test accepts both states from here on.
  for (const { id } of waiting) assert.equal((await reports.getJob(id)).attemptsMade, 0);
  assert.equal(await isFree(), false, "the running job keeps its permit");

  child.send("finish");
  const [code, signal] = await once(child, "exit");
  assert.deepEqual({ code, signal }, { code: 0, signal: null });
  await waitForState(reports, running, "completed");
  assert.equal(await reports.getJobCountByTypes("delayed", "waiting"), waiting.length);
  assert.equal(await isFree(), true);
}

await waitForRedis();
await checkBlock();
await checkTopUp();
await checkShutdown();
await Promise.all([worker.close(), mail.close(), reports.close(), limiter.close()]);
