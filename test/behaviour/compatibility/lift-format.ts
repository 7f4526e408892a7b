// What version 0.3 has added to the log of changes: the kind `lift`, and the fields `inherits`, `withPlan` and
// `graceUntil`. As with story.ts, change neither the calls nor the expectations.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import type { Scope } from "tidegate-test-support/suite-scope";
import { createConfiguration } from "../../../packages/server/src/configuration.ts";
import type { StoredFormat } from "./format.ts";
import { type RedisDump, redisWith } from "./library-formats.ts";
import { type DatabaseRows, SAMPLE_ACCESS, type StartedNode, startWith } from "./sample-service.ts";
import { dumpLog, withRedis } from "./service-formats.ts";

const daily = (name: string, limit: number) => ({
  algorithm: "fixed-window",
  name,
  limit,
  window: "1d",
});

function policiesThatBlock(...keys: string[]) {
  const api = {
    limits: [daily("x", 1), daily("y", 2)],
    plans: { pro: [daily("x", 5), daily("y", 50)] },
    overrides: [
      { key: "org:*", plan: "pro" },
      { key: "max", limits: [daily("y", 7)], only: true },
      ...keys.map((key) => ({ key, plan: "pro", blocked: true })),
    ],
  };
  return { api };
}

/** With a Redis, the log is stored there. The counts of "api" stay in the node, which has the clock of the samples. */
function settingsThatBlock(keys: string[], redisUrl?: string): object {
  const policies = policiesThatBlock(...keys);
  if (redisUrl === undefined) return { policies };

  const settings = withRedis(redisUrl);
  return { ...settings, policies: { ...settings.policies, ...policies } };
}

const start = (context: Scope, rows: DatabaseRows, redisUrl?: string) =>
  startWith(context, rows, settingsThatBlock(["ada", "bob"], redisUrl));

async function limitsOf({ client }: StartedNode, key: string) {
  const { blocked, limits } = await client.usage({ policy: "api", key });
  return blocked ? "blocked" : limits.map(({ limit }) => limit);
}

async function write(node: StartedNode, redisUrl?: string): Promise<void> {
  await node.override({ key: "org:1", limits: [daily("x", 20)] });
  await node.override({ key: "max", plan: "pro", limits: [daily("x", 30)] });
  for (const key of ["ada", "bob"]) await node.call("POST", "/policies/api/unblock", { key });

  const configuration = await createConfiguration({
    ports: { http: 0, grpc: 0, admin: 0 },
    data: { directory: node.directory },
    access: SAMPLE_ACCESS,
    ...settingsThatBlock(["ada"], redisUrl),
  });
  await node.service.reload({ configuration });
}

function assertHasAllFields(stored: string): void {
  for (const part of ['"kind":"lift"', '"inherits":true', '"withPlan":true', '"graceUntil":']) {
    assert.ok(stored.includes(part), part);
  }
}

async function expectChanges(node: StartedNode): Promise<void> {
  // Without `inherits`, the raise would hide the plan of the pattern.
  assert.deepEqual(await limitsOf(node, "org:1"), [20, 50]);
  // Without `withPlan`, the file's `only` would hide the plan.
  assert.deepEqual(await limitsOf(node, "max"), [30, 50]);
  assert.deepEqual(await limitsOf(node, "ada"), [5, 50]);
  // His block has left the file in between, which has ended its lift.
  assert.equal(await limitsOf(node, "bob"), "blocked");
}

export const liftsInFiles: StoredFormat<DatabaseRows> = {
  async record(context) {
    const node = await start(context, {});
    await write(node);

    const rows = await node.stopAndDump();
    assertHasAllFields(Object.values(rows).join());
    return rows;
  },
  async read(context, rows) {
    const node = await start(context, rows);
    assert.deepEqual((await node.status()).nodes[0]!.problems, []);
    await expectChanges(node);
  },
};

export const liftsInRedis: StoredFormat<RedisDump> = {
  async record(context) {
    const redis = await redisWith(context);
    const node = await start(context, {}, redis.url);
    await eventually(node.service.storeAnswers);
    await write(node, redis.url);

    // The reload writes its change in the background.
    return eventually(async () => {
      const dump = await dumpLog(redis);
      const values = Object.values(dump).flat();
      assertHasAllFields(values.map((value) => Buffer.from(value, "base64")).join());
      return dump;
    });
  },
  async read(context, dump) {
    const { url } = await redisWith(context, dump);
    const node = await start(context, {}, url);
    await eventually(() => expectChanges(node));
  },
};
