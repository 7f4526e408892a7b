// The former release has no changes of the kind "reload". It must keep them, and go on sharing its own changes.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import { commandOf, installBuilds } from "./builds.ts";

test("a former node shares a log that has a reload", { tags: "release" }, async (context) => {
  const builds = await installBuilds();
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());

  const fileWith = (limit: number) =>
    `store: ${redis.url}\npolicies: { api: { limits: [{ algorithm: fixed-window, limit: ${limit}, window: 1d }] } }`;
  async function start(build: string) {
    const service = await startTidegate(fileWith(5), undefined, commandOf(build));
    context.onTestFinished(() => service.stop());
    return { ...service, ...adminOf(service.adminPort) };
  }

  const [former, next] = [await start(builds.former), await start(builds.next)];
  writeFileSync(next.file, fileWith(9));
  await eventually(async () => assert.equal((await former.changes())[0]?.kind, "reload"));
  await former.override({ key: "eve", blocked: true });

  const startedLater = await start(builds.former);
  for (const node of [former, next, startedLater]) {
    await eventually(async () => {
      const summaries = (await node.changes()).map(({ summary }) => summary);
      assert.deepEqual(summaries, ["blocked", "9 per 1d instead of 5 per 1d"]);
    });
    assert.doesNotMatch(node.log(), /damaged/);
  }
});
