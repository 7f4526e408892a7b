// Follows docs/recipes/celery.md with real workers of Celery and Dramatiq.
//
// The recipe's task `fetch` calls an API under the policy "crm", and pauses all workers after a 429. The test adds a
// task `wait`, which it interrupts in several ways to see that its permit is released. The workers are slow to start,
// so one test takes all steps in turn.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startRedis } from "tidegate-test-support/redis-server";
import type { Terminal } from "tidegate-test-support/terminal";
import { type TestContext, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

const PACKAGES = "celery==5.7.0 dramatiq==2.2.1 redis==8.2.1 requests==2.34.2";
const python = `PYTHONPATH='packages:${ROOT}clients/python/src' python3`;
const crm = { policy: "crm", key: "our-account" };
/** The first call of a task, and the three retries that the recipe allows. */
const ATTEMPTS = 4;

/** The second task of a key waits for an hour, and holds nothing meanwhile. */
const HOURLY_POLICY = `  hourly:
    limits: [{ algorithm: leaky-bucket, rate: 1/h, queue: 9 }, { algorithm: concurrency, limit: 1, ttl: 1h }]
`;
/** A task that works for an hour. It makes a folder when it starts, and another when it ends. */
const WAIT_TASK = `
def wait(key):
    import crm, os, time
    os.mkdir(key)
    try:
        with crm.client.schedule("hourly", key, ttl=3600):
            for _ in range(3600):
                time.sleep(1)
    finally:
        os.mkdir(key + " ended")
`;
/** Replaces the cap of a task's delay by 0.2 s. Each delay also adds the path of its worker to the file "delays". */
const SHORT_CAP = 'min(seconds, 0.2); print(__import__("sys").argv[0], file=open("delays", "a"))';

interface Interruption {
  /** Python that starts a task. */
  readonly start: string;
  /** Python that interrupts it. A time limit needs none. */
  readonly interrupt?: string;
}

const INTERRUPTIONS: Record<string, Interruption> = {
  revoke: {
    start: "tasks.wait.apply_async([key], task_id=key)",
    interrupt: "tasks.app.control.revoke(key, terminate=True)",
  },
  "soft time limit": { start: "tasks.wait.apply_async([key], soft_time_limit=4)" },
  "time limit of Dramatiq": { start: "actors.wait.send_with_options(args=[key], time_limit=4000)" },
};

/** Runs one step of a long test, and names it in a failure. */
async function runStep(name: string, step: () => Promise<void>): Promise<void> {
  try {
    await step();
  } catch (cause) {
    throw new Error(`${name}: ${cause}`, { cause });
  }
}

/** Writes the files of the page, and starts Redis, the service and both kinds of workers. */
async function startWorkers(
  context: TestContext,
  terminal: Terminal,
  block: (text: string) => string,
) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  terminal.ports[6379] = redis.port;

  await terminal.run(`python3 -m pip install --quiet --target packages ${PACKAGES}`);
  await terminal.write(
    "tidegate.yaml",
    block("policies:").replace("block]", "block, reset]") + HOURLY_POLICY,
  );
  await terminal.write("crm.py", block("def call_crm").replace("min(seconds, 60)", SHORT_CAP));
  await terminal.write("tasks.py", `${block("Celery(")}@app.task${WAIT_TASK}`);
  await terminal.write(
    "actors.py",
    `${block("RedisBroker")}@dramatiq.actor(max_retries=0)${WAIT_TASK}`,
  );

  await terminal.start("tidegate serve");
  await terminal.start(
    `${python} -m celery -A tasks worker -c 2 & ${python} -m dramatiq actors -p 1`,
  );

  const client = createClient({ url: `http://127.0.0.1:${terminal.ports[8080]}`, timeout: "20s" });
  context.onTestFinished(() => client.close());
  const runPython = (code: string) =>
    terminal.run(`${python} -c "import actors, crm, tasks; ${code}"`);
  return { terminal, client, runPython };
}

/** The API accepts /ok. Any other path gets a 429, with that path as its Retry-After. */
async function startApi(context: TestContext) {
  const calls: string[] = [];
  const api = createServer((request, response) => {
    const path = request.url!.slice(1);
    calls.push(path);
    response.writeHead(path === "ok" ? 200 : 429, { "retry-after": path }).end();
  }).listen(0, "127.0.0.1");
  context.onTestFinished(() => {
    api.close();
  });

  await once(api, "listening");
  return { calls, url: `http://127.0.0.1:${(api.address() as AddressInfo).port}` };
}

type Workers = Awaited<ReturnType<typeof startWorkers>>;
type Api = Awaited<ReturnType<typeof startApi>>;

/** Interrupts a task while it waits for its turn, or while it works. Either way, it must leave no permit behind. */
async function assertPermitIsReleased(
  { terminal, client, runPython }: Workers,
  { start, interrupt }: Interruption,
  state: "waiting" | "working",
  key: string,
): Promise<void> {
  const request = { policy: "hourly", key };
  const waitForHeldPermits = (count: number) =>
    eventually(async () => assert.equal((await client.usage(request)).limits[1]!.held, count));

  // This check takes the free slot, so the task must wait for the next.
  if (state === "waiting") await client.check(request);
  await Promise.all([
    runPython(`key = '${key}'; ${start}`),
    waitForHeldPermits(state === "working" ? 1 : 0),
  ]);
  await eventually(() => terminal.run(`test -d '${key}'`));

  if (interrupt) await runPython(`key = '${key}'; ${interrupt}`);
  await eventually(() => terminal.run(`test -d '${key} ended'`));

  await waitForHeldPermits(0);
  const { limits } = await client.peek({ ...request, cost: 0 });
  assert.equal(
    limits[0]!.remaining,
    9,
    "of 10 slots, only that of the check or of the working task is taken",
  );
}

/** A task that always gets a 429 gives up. */
async function assertTaskGivesUp({ runPython }: Workers, { calls, url }: Api): Promise<void> {
  await runPython(`tasks.fetch.delay('${url}/0')`);
  await eventually(() => assert.equal(calls.length, ATTEMPTS));
}

/** During a block, each task is delayed more often than its retries allow, and still runs afterwards. */
async function assertTasksOutlastBlock(
  { terminal, client, runPython }: Workers,
  { calls, url }: Api,
): Promise<void> {
  await client.block(crm, "30d");
  await runPython(`tasks.fetch.delay('${url}/ok'); actors.fetch.send('${url}/ok')`);
  for (const name of ["celery", "dramatiq"]) {
    await eventually(() => terminal.run(`test $(grep -c /${name}/ delays) -gt ${ATTEMPTS}`));
  }
  await client.unblock(crm);
  await eventually(() => assert.deepEqual(calls.slice(ATTEMPTS), ["ok", "ok"]));
}

/** A pause lasts at most a minute, whatever Retry-After says. */
async function assertPauseIsCapped({ client, runPython }: Workers, { url }: Api): Promise<void> {
  await runPython(`actors.fetch.send('${url}/1800000000')`);
  await eventually(async () => assert.equal((await client.peek(crm)).limitName, "blocked"));
  assert.ok((await client.peek(crm)).retryAfterMs! <= 60_000);

  // The page's function reads a Retry-After as seconds, from 1 to 60. An unreadable one counts as 1.
  const headers = "'', '0', '2.5', 'soon', 'Fri, 01 Jan 2100 00:00:00 GMT'";
  assert.equal(await runPython(`print(*map(crm.pause_of, [${headers}]))`), "1 1 2.5 1 60\n");
}

test(
  "workers pause after a 429, tasks outlast a long denial, and an interrupted task releases its permit",
  { tags: "release" },
  (context) =>
    followPage("docs/recipes/celery.md", async (terminal, block) => {
      const workers = await startWorkers(context, terminal, block);
      const api = await startApi(context);

      await assertTaskGivesUp(workers, api);

      for (const [name, interruption] of Object.entries(INTERRUPTIONS)) {
        for (const state of ["waiting", "working"] as const) {
          await runStep(`${name}, while ${state}`, () =>
            assertPermitIsReleased(workers, interruption, state, `${name} ${state}`),
          );
        }
      }
      assert.equal(api.calls.length, ATTEMPTS, "the first task has made no further call");

      await assertTasksOutlastBlock(workers, api);
      await assertPauseIsCapped(workers, api);
    }),
);
