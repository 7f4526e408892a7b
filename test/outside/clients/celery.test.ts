// Follows docs/recipes/celery.md with real workers, and interrupts their tasks.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

const PACKAGES = "celery==5.7.0 dramatiq==2.2.1 redis==8.2.1 requests==2.34.2";
const python = `PYTHONPATH='packages:${ROOT}clients/python/src' python3`;
const crm = { policy: "crm", key: "our-account" };

/** The second task of a key waits for an hour, and holds nothing meanwhile. */
const HOURLY = `  hourly:
    limits: [{ algorithm: leaky-bucket, rate: 1/h, queue: 9 }, { algorithm: concurrency, limit: 1, ttl: 1h }]
`;
const WAIT = `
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
/** Shortens the longest delay, and writes a line for each. */
const SHORT_CAP = 'min(seconds, 0.2); print(__import__("sys").argv[0], file=open("delays", "a"))';
/** By name: the code that starts a task, and the code that interrupts it. */
const INTERRUPTIONS = {
  revoke: [
    "tasks.wait.apply_async([key], task_id=key)",
    "tasks.app.control.revoke(key, terminate=True)",
  ],
  "soft time limit": ["tasks.wait.apply_async([key], soft_time_limit=4)"],
  "time limit of Dramatiq": ["actors.wait.send_with_options(args=[key], time_limit=4000)"],
};

/** Runs one step of a long test, and names it in a failure. */
async function runStep(name: string, step: () => Promise<void>): Promise<void> {
  try {
    await step();
  } catch (cause) {
    throw new Error(`${name}: ${cause}`, { cause });
  }
}

test(
  "workers pause after a 429, tasks outlast a long denial, and an interrupted task releases its permit",
  { tags: "release" },
  (t) =>
    followPage("docs/recipes/celery.md", async (terminal, block) => {
      const redis = await startRedis();
      t.onTestFinished(() => redis.stop());
      terminal.ports[6379] = redis.port;
      await terminal.run(`python3 -m pip install --quiet --target packages ${PACKAGES}`);
      await terminal.write(
        "tidegate.yaml",
        block("policies:").replace("block]", "block, reset]") + HOURLY,
      );
      await terminal.write("crm.py", block("def call_crm").replace("min(seconds, 60)", SHORT_CAP));
      await terminal.write("tasks.py", `${block("Celery(")}@app.task${WAIT}`);
      await terminal.write(
        "actors.py",
        `${block("RedisBroker")}@dramatiq.actor(max_retries=0)${WAIT}`,
      );
      await terminal.start("tidegate serve");
      await terminal.start(
        `${python} -m celery -A tasks worker -c 2 & ${python} -m dramatiq actors -p 1`,
      );
      const client = createClient({
        url: `http://127.0.0.1:${terminal.ports[8080]}`,
        timeout: "20s",
      });
      t.onTestFinished(() => client.close());
      const run = (code: string) =>
        terminal.run(`${python} -c "import actors, crm, tasks; ${code}"`);
      const calls: string[] = [];
      const api = createServer((request, response) => {
        calls.push(request.url!.slice(1));
        response
          .writeHead(request.url === "/ok" ? 200 : 429, { "retry-after": calls.at(-1) })
          .end();
      }).listen(0, "127.0.0.1");
      t.onTestFinished(() => {
        api.close();
      });
      await once(api, "listening");
      const url = `http://127.0.0.1:${(api.address() as AddressInfo).port}`;

      await run(`tasks.fetch.delay('${url}/0')`);
      await eventually(() => assert.equal(calls.length, 4));
      for (const [name, [start, interrupt]] of Object.entries(INTERRUPTIONS))
        for (const state of ["waiting", "working"])
          await runStep(`${name}, while ${state}`, async () => {
            const request = { policy: "hourly", key: `${name} ${state}` };
            const holds = (count: number) =>
              eventually(async () =>
                assert.equal((await client.usage(request)).limits[1]!.held, count),
              );
            if (state === "waiting") await client.check(request);
            await Promise.all([
              run(`key = '${request.key}'; ${start}`),
              holds(state === "working" ? 1 : 0),
            ]);
            await eventually(() => terminal.run(`test -d '${request.key}'`));
            if (interrupt) await run(`key = '${request.key}'; ${interrupt}`);
            await eventually(() => terminal.run(`test -d '${request.key} ended'`));
            await holds(0);
            assert.equal(
              (await client.peek({ ...request, cost: 0 })).limits[0]!.remaining,
              9,
              "one slot is taken",
            );
          });
      assert.equal(calls.length, 4);

      await client.block(crm, "30d");
      await run(`tasks.fetch.delay('${url}/ok'); actors.fetch.send('${url}/ok')`);
      // Each task returns more often than its retries allow.
      for (const name of ["celery", "dramatiq"])
        await eventually(() => terminal.run(`test $(grep -c /${name}/ delays) -gt 4`));
      await client.unblock(crm);
      await eventually(() => assert.deepEqual(calls.slice(4), ["ok", "ok"]));

      await run(`actors.fetch.send('${url}/1800000000')`);
      await eventually(async () => assert.equal((await client.peek(crm)).limitName, "blocked"));
      assert.ok((await client.peek(crm)).retryAfterMs! <= 60_000);
      const headers = "'', '0', '2.5', 'soon', 'Fri, 01 Jan 2100 00:00:00 GMT'";
      assert.equal(await run(`print(*map(crm.pause_of, [${headers}]))`), "1 1 2.5 1 60\n");
    }),
);
