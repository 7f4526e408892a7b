// A process may have several limiters, because each limitRequests() creates one. They join the dashboard as one node.

import assert from "node:assert/strict";
import { limitRequests } from "tidegate/fetch";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";
import { allows, limitOf, setUp } from "./support.ts";

describe("several limiters of one process", { skip: withoutRedis, concurrent: true }, () => {
  /** Adds `limit`, which creates a limit of the short form, and `nodes`, which lists the nodes of applications. */
  async function setUpShortForm(t: TestContext) {
    const context = await setUp(t);
    const { redis, admin, warnings } = context;
    function limit(name: string, store: RedisStoreOptions = { url: redis.url }) {
      const limited = limitRequests(() => new Response(), {
        name,
        limit: 5,
        window: "1d",
        store: redisStore(store),
        timeout: "1s",
        onWarning: ({ message }) => void warnings.push(message),
      });
      t.onTestFinished(() => limited.limiter.close());
      return limited;
    }
    const nodes = async () => (await admin.status()).nodes.filter(({ application }) => application);
    return { ...context, limit, nodes };
  }

  test("are one node with the traffic of all, until the last one closes", async (t) => {
    const { create, limit, nodes, admin, warnings } = await setUpShortForm(t);
    const limiter = create();
    // Two routes may share a limit by its name.
    const others = [limit("other").limiter, limit("other").limiter];
    await joinDashboard(limiter, { name: "together" });
    for (const other of others) await joinDashboard(other);

    await allows(limiter, "ada");
    for (const other of others) await allows(other, "ada", "other");
    const assertOneNode = async () => {
      const { traffic } = await admin.status();
      const allowed = Object.fromEntries(traffic.map(({ policy, allowed }) => [policy, allowed]));
      assert.partialDeepStrictEqual(allowed, { api: 1, other: 2 });
      assert.match((await nodes()).map(({ name }) => name).join(), /^together@[^#,]+$/);
    };
    await eventually(assertOneNode);
    assert.doesNotMatch(warnings.join(), /another limiter/);

    await limiter.close();
    await admin.call("PUT", "/policies/other/overrides", { key: "eve", blocked: true });
    for (const other of others) {
      await eventually(() =>
        assert.deepEqual(other.describe("other", "eve").limits[0]?.limit ?? 0, 0),
      );
    }
    assert.equal((await nodes()).length, 1);

    await Promise.all(others.map((other) => other.close()));
    await eventually(async () => assert.deepEqual(await nodes(), []));
  });

  test("follow their own changes if their prefixes differ", async (t) => {
    const { create, setOverride, redis } = await setUp(t);
    await setOverride("eve", { blocked: true });
    const limiters = [create(), create({}, { url: redis.url, prefix: "team-b" })];

    for (const limiter of limiters) await joinDashboard(limiter, { name: "apart" });

    assert.deepEqual(
      limiters.map((limiter) => limitOf(limiter, "eve")),
      [0, 5],
    );
  });

  test("a limit of the short form on the same Redis is reported until it joins", {
    tags: "release",
  }, async (t) => {
    const { join, limit, nodes, waitForWarning } = await setUpShortForm(t);
    const problems = async () => (await nodes()).flatMap((node) => node.problems).join("\n");
    await join();
    const forgotten = limit("forgotten");
    limit("elsewhere", { url: "redis://127.0.0.1:1" });
    await limit("closed").limiter.close();
    await assert.rejects(joinDashboard(forgotten as never), /pass its property limiter/);

    await waitForWarning(/the limit `forgotten` from limitRequests\(\) has not joined/);
    await eventually(async () => assert.match(await problems(), /`forgotten`/));
    assert.doesNotMatch(await problems(), /elsewhere|closed/);

    await joinDashboard(forgotten.limiter);
    await eventually(async () => assert.doesNotMatch(await problems(), /`forgotten`/));
  });
});
