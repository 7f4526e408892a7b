// A node's connection may lead to another Redis from one moment to the next, as when a tunnel moves from staging to
// production. The node must not carry its changes into that deployment, but must write them back if its own Redis has
// lost them. Each deployment's log has a random `secret`, by which a node recognises it. If that is gone, the node
// writes its changes back only to the same server as before, or to a replacement: a server that has not been running
// beside the old one for long. Each test starts two real servers.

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

/** The servers that seem to have run for a long time. */
const longRunning = new WeakSet<Server>();

/** Patches the Lua script that reports the uptime of Redis, so that it appends three digits: 2 s become 2999 s. */
const inflateUptime = (script: string) =>
  script.replace("uptimeSeconds or ''", "uptimeSeconds .. '999'");

async function startTwoServers(t: TestContext) {
  const servers = await Promise.all([startRedis(), startRedis()]);
  t.onTestFinished(async () => {
    await Promise.all(servers.map((server) => server.stop()));
  });
  return servers;
}

/**
 * Opens the log of a node. `moveTo` leads its connection to another server, and catches up there. A node that
 * `onlyWatches` is a dashboard. With a `path`, the log is also saved in that folder, together with the address `store`.
 */
async function openNode(
  initialServer: Server,
  { onlyWatches = false, path = "", store = "" } = {},
) {
  let server = initialServer;
  const timers = createManualTimers();
  const file = path ? new SavedChanges(await new Database().open(path, "")) : undefined;
  const problems = new Problems(createLogLines(), timers);
  const sharedClock = new SharedClock(timers);
  const replica = new SharedLog(
    { file, timers, problems, sharedClock, async changed() {} },
    await file?.read(),
  );

  const send = (_: string, [command, ...args]: string[]) =>
    server.client.call(command!, longRunning.has(server) ? args.map(inflateUptime) : args);
  const node = { name: "a", report: async () => "", onlyWatches, store };
  replica.follow(new ThroughRedis({ send, cluster: false, ordered: false }, "t", node, timers));
  await replica.catchUp();

  return Object.assign(replica, {
    moveTo(next: Server) {
      server = next;
      return replica.catchUp();
    },
    /** Blocks a key. With `writeTo`, the connection moves between reading the log and writing to it. */
    block: (key: string, { writeTo = server } = {}) =>
      replica.update(function* (log) {
        yield;
        server = writeTo;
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

/** Starts a node that only gives the server a log of its own, and so makes it a deployment. */
const foundDeployment = (server: Server) => openNode(server);

const blockedKeysIn = async ({ client }: Server) =>
  (await client.zrange("t:{admin}:log", "0", "-1")).map((text) => JSON.parse(text).key).sort();

for (const onlyWatches of [false, true]) {
  describe(onlyWatches ? "a dashboard" : "a service or an application", {
    skip: withoutRedis,
  }, () => {
    test("exchanges no changes with another deployment, unless an operator asks for it", async (t) => {
      const [staging, production] = await startTwoServers(t);
      const productionNode = await openNode(production);
      const createdMs = Date.now();
      // Staging must be the younger deployment.
      await eventually(() => assert.ok(Date.now() > createdMs));
      const node = await openNode(staging, { onlyWatches });
      await node.block("eve");

      // The node writes nothing to production, and takes nothing from it.
      await node.moveTo(production);
      await assert.rejects(node.block("bob"), /Nothing was changed: .*another deployment/);
      assert.deepEqual(await blockedKeysIn(production), []);
      await productionNode.block("mallory");
      await node.catchUp();

      await node.moveTo(staging);
      await node.block("bob");
      assert.deepEqual(await blockedKeysIn(staging), ["bob", "eve"]);

      // The operator asks for a copy. It goes only one way.
      await node.moveTo(production);
      await node.copyToPrimary();
      assert.deepEqual(await blockedKeysIn(production), ["bob", "eve", "mallory"]);

      await node.moveTo(staging);
      assert.deepEqual(await blockedKeysIn(staging), ["bob", "eve"]);
    });

    test("restores a flushed Redis, also if a new process was faster", async (t) => {
      const [redis] = await startTwoServers(t);
      const node = await openNode(redis, { onlyWatches });
      await node.block("eve");

      await redis.client.flushall();
      await node.catchUp();
      assert.deepEqual(await blockedKeysIn(redis), ["eve"]);

      await redis.client.flushall();
      const newProcess = await openNode(redis);
      await newProcess.block("bob");
      await node.catchUp();
      await newProcess.block("ann");
      assert.deepEqual(await blockedKeysIn(redis), ["ann", "bob", "eve"]);
    });
  });
}

describe("one log, one deployment", { skip: withoutRedis }, () => {
  test("a dashboard leaves an empty Redis and a younger deployment alone", async (t) => {
    const [staging, production] = await startTwoServers(t);
    const dashboard = await openNode(staging, { onlyWatches: true });
    await dashboard.block("eve");

    await dashboard.moveTo(production);
    await foundDeployment(production);
    await dashboard.catchUp();

    assert.deepEqual(await blockedKeysIn(production), []);
  });

  test("a service restores a Redis that is flushed or new, but no empty one that ran beside its own", async (t) => {
    const [staging, production] = await startTwoServers(t);
    longRunning.add(staging).add(production);
    const node = await openNode(staging);
    await node.block("eve");

    await staging.client.flushall();
    await node.catchUp();
    await node.moveTo(production);
    assert.deepEqual(await blockedKeysIn(staging), ["eve"]);
    assert.deepEqual(await blockedKeysIn(production), []);

    // With its true uptime, the server looks like a replacement that has just started.
    longRunning.delete(production);
    await node.catchUp();
    assert.deepEqual(await blockedKeysIn(production), ["eve"]);
  });

  test("a dashboard without changes moves on, and does not give two deployments one secret", async (t) => {
    const [staging, production] = await startTwoServers(t);
    const dashboard = await openNode(staging, { onlyWatches: true });
    const { secret } = (await foundDeployment(production)).log;

    await dashboard.block("eve", { writeTo: production });
    assert.equal((await openNode(production)).log.secret, secret);

    await dashboard.moveTo(staging);
    assert.deepEqual(await blockedKeysIn(staging), []);
  });

  test("a saved log returns only to the address that it came from", async (t) => {
    const [staging, production] = await startTwoServers(t);
    const path = temporaryFolder("admin");
    await (await openNode(staging, { path, store: "staging" })).block("eve");

    // The node restarts with the address of production, and later with that of a staging that has lost its log.
    await openNode(production, { path, store: "production" });
    await staging.client.flushall();
    await foundDeployment(staging);
    await openNode(staging, { path, store: "staging" });

    assert.deepEqual(await blockedKeysIn(staging), ["eve"]);
    assert.deepEqual(await blockedKeysIn(production), []);
  });
});
