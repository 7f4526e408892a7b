// A node whose connection leads to one Redis first, and to another one later.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test } from "vitest";
import { SavedChanges } from "../../../../server/src/node/changes/saved-changes.ts";
import { Database } from "../../../../server/src/node/database/database.ts";
import { createLogLines, createManualTimers } from "../../../../server/test/service-support.ts";
import type { Change } from "../../../src/changes/change.ts";
import { Problems } from "../../../src/changes/problems.ts";
import { SharedLog } from "../../../src/changes/shared-log.ts";
import { SharedClock } from "../../../src/cluster/shared-clock.ts";
import { ThroughRedis } from "../../../src/cluster/through-redis.ts";

type Server = Awaited<ReturnType<typeof startRedis>>;

/** The servers that seem to have run for long: `age` makes the script that reads the uptime append three digits. */
const aged = new WeakSet<Server>();
const age = (script: string) => script.replace("uptimeSeconds or ''", "uptimeSeconds .. '999'");

async function startBoth(t: TestContext) {
  const both = await Promise.all([startRedis(), startRedis()]);
  t.onTestFinished(async () => {
    await Promise.all(both.map((server) => server.stop()));
  });
  return both;
}

/**
 * Opens a node's log on the Redis `first`. `moveTo` leads its connection to another one. A node that `onlyWatches` is
 * a dashboard. With a `path`, the log is also saved there, together with the address `store`.
 */
async function open(first: Server, { onlyWatches = false, path = "", store = "" } = {}) {
  let server = first;
  const timers = createManualTimers();
  const file = path ? new SavedChanges(await new Database().open(path, "")) : undefined;
  const problems = new Problems(createLogLines(), timers);
  const sharedClock = new SharedClock(timers);
  const shared = new SharedLog(
    { file, timers, problems, sharedClock, async changed() {} },
    await file?.read(),
  );

  const send = (_: string, [command, ...args]: string[]) =>
    server.client.call(command!, aged.has(server) ? args.map(age) : args);
  const node = { name: "a", report: async () => "", onlyWatches, store };
  shared.follow(new ThroughRedis({ send, cluster: false, ordered: false }, "t", node, timers));
  await shared.catchUp();

  return Object.assign(shared, {
    moveTo(next: Server) {
      server = next;
      return shared.catchUp();
    },
    /** @param meanwhile the Redis that answers after the read, and before the write. */
    block: (key: string, meanwhile = server) =>
      shared.update(function* (log) {
        yield;
        server = meanwhile;
        const order = { id: key, revision: log.revision + 1, at: log.nextTime(Date.now() - 1_000) };
        return [
          {
            ...order,
            kind: "override",
            policy: "api",
            key,
            isSet: true,
            after: { blocked: true },
          } as Change,
        ];
      }),
  });
}

const keysIn = async ({ client }: Server) =>
  (await client.zrange("t:{admin}:log", "0", "-1")).map((text) => JSON.parse(text).key).sort();

for (const onlyWatches of [false, true]) {
  describe(onlyWatches ? "a dashboard" : "a service or an application", {
    skip: withoutRedis,
  }, () => {
    test("exchanges no changes with another deployment, unless an operator asks for it", async (t) => {
      const [staging, production] = await startBoth(t);
      const other = await open(production);
      const createdMs = Date.now();
      // Staging must be the younger deployment.
      await eventually(() => assert.ok(Date.now() > createdMs));
      const node = await open(staging, { onlyWatches });
      await node.block("eve");

      await node.moveTo(production);
      await assert.rejects(node.block("bob"), /Nothing was changed: .*another deployment/);
      assert.deepEqual(await keysIn(production), []);
      await other.block("mallory");
      await node.catchUp();

      await node.moveTo(staging);
      await node.block("bob");
      assert.deepEqual(await keysIn(staging), ["bob", "eve"]);

      await node.moveTo(production);
      await node.copyToPrimary();
      assert.deepEqual(await keysIn(production), ["bob", "eve", "mallory"]);

      await node.moveTo(staging);
      assert.deepEqual(await keysIn(staging), ["bob", "eve"]);
    });

    test("restores a flushed Redis, also if a new process was faster", async (t) => {
      const [redis] = await startBoth(t);
      const node = await open(redis, { onlyWatches });
      await node.block("eve");

      await redis.client.flushall();
      await node.catchUp();
      assert.deepEqual(await keysIn(redis), ["eve"]);

      await redis.client.flushall();
      const fresh = await open(redis);
      await fresh.block("bob");
      await node.catchUp();
      await fresh.block("ann");
      assert.deepEqual(await keysIn(redis), ["ann", "bob", "eve"]);
    });
  });
}

describe("one log, one deployment", { skip: withoutRedis }, () => {
  test("a dashboard leaves an empty Redis and a younger deployment alone", async (t) => {
    const [staging, production] = await startBoth(t);
    const dashboard = await open(staging, { onlyWatches: true });
    await dashboard.block("eve");

    await dashboard.moveTo(production);
    await open(production);
    await dashboard.catchUp();

    assert.deepEqual(await keysIn(production), []);
  });

  test("a service restores a Redis that is flushed or new, but no empty one that ran beside its own", async (t) => {
    const [staging, production] = await startBoth(t);
    aged.add(staging).add(production);
    const node = await open(staging);
    await node.block("eve");

    await staging.client.flushall();
    await node.catchUp();
    await node.moveTo(production);
    assert.deepEqual(await keysIn(staging), ["eve"]);
    assert.deepEqual(await keysIn(production), []);

    aged.delete(production);
    await node.catchUp();
    assert.deepEqual(await keysIn(production), ["eve"]);
  });

  test("a dashboard without changes moves on, and does not give two deployments one id", async (t) => {
    const [staging, production] = await startBoth(t);
    const dashboard = await open(staging, { onlyWatches: true });
    const { secret } = (await open(production)).log;

    await dashboard.block("eve", production);
    assert.equal((await open(production)).log.secret, secret);

    await dashboard.moveTo(staging);
    assert.deepEqual(await keysIn(staging), []);
  });

  test("a saved log returns only to the address that it came from", async (t) => {
    const [staging, production] = await startBoth(t);
    const path = temporaryFolder("admin");
    await (await open(staging, { path, store: "staging" })).block("eve");

    await open(production, { path, store: "production" });
    await staging.client.flushall();
    await open(staging);
    await open(staging, { path, store: "staging" });

    assert.deepEqual(await keysIn(staging), ["eve"]);
    assert.deepEqual(await keysIn(production), []);
  });
});
