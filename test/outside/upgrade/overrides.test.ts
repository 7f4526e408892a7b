// The overrides of the former release, with the packed packages. Both builds run side by side on one Redis.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { restartTidegate } from "tidegate-test-support/tidegate-process";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { adminOf, bucket } from "../../../packages/server/test/frontends/admin/support.ts";
import { type Builds, commandOf, FORMER_COMMIT, installBuilds } from "./builds.ts";

const API = {
  limits: bucket(1),
  plans: { pro: bucket(5), team: bucket(9) },
  timeout: "1s",
  overrides: [
    { key: "a:1", plan: "team" },
    { key: "a:2", limits: bucket(7) },
    { key: "b:1", unlimited: true },
    { key: "b:2", blocked: true },
  ],
};
const KEYS = ["a:1", "a:2", "a:3", "a:4", "b:1", "b:2", "b:3", "c:1"];

const anyEdit = fc.record({
  key: fc.constantFrom(...KEYS, "a:*", "exact(a:*)", "b:*", "*"),
  effect: fc.constantFrom<object | "remove" | "remove plan">(
    { plan: "pro" },
    { plan: "team", for: "1h" },
    { limits: bucket(20) },
    { limits: bucket(30), for: "2h" },
    { limits: bucket(40), plan: "pro" },
    { unlimited: true },
    { blocked: true },
    { blocked: true, for: "1h" },
    "remove",
    "remove plan",
  ),
});

async function serve(context: TestContext, project: string, store: string) {
  const settings = JSON.stringify({ store, policies: { api: API } });
  const service = await restartTidegate(settings, await freePort(), [commandOf(project)]);
  context.onTestFinished(service.stop);

  const admin = adminOf(service.adminPort);
  async function stateOf(key: string) {
    const { override, plan, limits } = await admin.explain({ policy: "api", key });
    const { blocked, unlimited, until } = override ?? {};
    return {
      key,
      blocked,
      unlimited,
      until,
      plan,
      // The former release shows no counts of a blocked key.
      limit: blocked ? undefined : limits[0]?.limit,
    };
  }

  /** If the key has several layers, the error lists them, and the first is removed. */
  async function remove(removal: { key: string; plan?: boolean; change?: string }): Promise<void> {
    try {
      await admin.call("DELETE", "/policies/api/overrides", removal);
    } catch (error) {
      const { message } = error as Error;
      const layer = /^409.*?#(\d+)/s.exec(message);
      if (layer === null) assert.match(message, /^404/);
      else await remove({ key: removal.key, change: layer[1]! });
    }
  }
  return { ...admin, stateOf, remove };
}

describe(`overrides beside ${FORMER_COMMIT}`, { tags: "release" }, () => {
  let builds: Builds;
  beforeAll(async () => {
    builds = await installBuilds();
  }, 600_000);

  async function serveBoth(context: TestContext) {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    const former = await serve(context, builds.former, redis.url);
    return { former, next: await serve(context, builds.next, redis.url) };
  }

  test("its changes give the same limits and blocks in both builds", async (context) => {
    const { former, next } = await serveBoth(context);

    const givesTheSame = fc.asyncProperty(anyEdit, async ({ key, effect }) => {
      if (typeof effect === "string") {
        await former.remove({ key, plan: effect === "remove plan" });
      } else {
        await former.override({ key, ...effect, revision: (await former.overrides()).revision });
      }

      const { revision } = await former.overrides();
      await eventually(async () => assert.equal((await next.overrides()).revision, revision));
      for (const key of KEYS) assert.deepEqual(await next.stateOf(key), await former.stateOf(key));
    });
    // Each run adds one change to the same log.
    await fc.assert(givesTheSame, { numRuns: 100, endOnFailure: true });
  });
});
