// An application is a program with its own limiter that has joined the dashboard. The dashboard writes the settings of
// the history to Redis, where the applications read them. The secret that hashes the keys is not among them: each
// process takes it from its environment.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { describe, test } from "vitest";
import { createConfiguration } from "../../src/configuration.ts";
import { startNode } from "../frontends/admin/support.ts";
import { api, SUITE_OPTIONS, startDashboard } from "./dashboard-support.ts";

runAtMost(3);

describe("the settings of the history", SUITE_OPTIONS, () => {
  test("return after a flush of Redis, and the published policies stay", async (t) => {
    const { redis, publish, waitForCapacities, readHistorySettings } = await startDashboard(t, {
      history: { keys: "plain" },
    });
    await publish({ version: 1, policies: { api } });
    await waitForCapacities({ api: 5 });

    await redis.client.flushall();
    await publish({ version: 2, application: "blog", policies: { posts: api } });

    await waitForCapacities({ api: 5, posts: 5 });
    assert.match(await readHistorySettings(), /"keys":"plain"/);
  });

  test("are changed by a later dashboard only where it was given a value", async (t) => {
    const { node, redis, readHistorySettings } = await startDashboard(t, {
      history: { keys: "hashed", secret: "sixteen characters" },
    });
    const waitForSettings = (pattern: RegExp) =>
      eventually(async () => assert.match(await readHistorySettings(), pattern));
    const startLaterDashboard = async (given: object) => {
      const { history } = await createConfiguration({ policies: { api }, history: given });
      return startNode(t, { store: redis.url, applications: true, policies: {}, history });
    };
    await waitForSettings(/hashed/);
    await node.service.drain();

    const { log } = await startLaterDashboard({});
    await eventually(() =>
      assert.match(JSON.stringify(log.lines), /the applications hash their keys/),
    );

    await startLaterDashboard({ keep: "1h" });
    await waitForSettings(/"hashed".*"keep":3600000/);

    await startLaterDashboard({ keys: "plain" });
    await waitForSettings(/"plain".*"keep":3600000/);
  });
});

test("a process with another secret for the history reports that", {
  skip: withoutRedis,
}, async (t) => {
  const secret = "the secret of the dashboard";
  const { node, startApplication, readHistorySettings } = await startDashboard(t, {
    history: { enabled: true, keep: 3_600_000, keys: "hashed", secret },
  });
  await eventually(async () => assert.doesNotMatch(await readHistorySettings(), /secret/));

  t.onTestFinished(() => {
    delete process.env.TIDEGATE_HISTORY_SECRET;
  });
  // Limiters of one process under the same name would be one node, so each gets another name.
  for (const [name, given] of Object.entries({ a: secret, b: "the secret of somebody else" })) {
    process.env.TIDEGATE_HISTORY_SECRET = given;
    await startApplication({ telemetry: { onWarning() {} } }, name);
  }

  await eventually(async () => {
    const processes = (await node.status()).nodes.filter(({ application }) => application);
    const reportsSecret = processes.map(({ problems }) => /HISTORY_SECRET/.test(problems.join()));
    assert.deepEqual(reportsSecret, [false, true]);
  });
});
