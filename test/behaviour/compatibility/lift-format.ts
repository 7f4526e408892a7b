// What version 0.3 has added to the log of changes: the kind `lift`, and the fields `inherits`, `withPlan` and
// `graceUntil`. Later versions only read them. For the samples, 0.3 raised "x" to 20 for "org:1", gave "max" the plan
// "pro" with an "x" of 30, unblocked "ada" and "bob", and then loaded a file that no longer blocked "bob".

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import type { Scope } from "tidegate-test-support/suite-scope";
import type { StoredFormat } from "./format.ts";
import { type RedisDump, redisWith } from "./library-formats.ts";
import { type DatabaseRows, type StartedNode, startWith } from "./sample-service.ts";
import { withRedis } from "./service-formats.ts";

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

async function expectChanges(node: StartedNode): Promise<void> {
  // Without `inherits`, the raise would hide the plan of the pattern.
  assert.deepEqual(await limitsOf(node, "org:1"), [20, 50]);
  // Without `withPlan`, the file's `only` would hide the plan.
  assert.deepEqual(await limitsOf(node, "max"), [30, 50]);
  assert.deepEqual(await limitsOf(node, "ada"), [5, 50]);
  // His block has left the file in between, which has ended its lift.
  assert.equal(await limitsOf(node, "bob"), "blocked");

  // A stored lift is a standing change, which the table shows and which can be removed.
  const { settings } = await node.explain({ policy: "api", key: "ada" });
  assert.partialDeepStrictEqual(settings[0], { now: { summary: "unblocked", source: "change" } });
  assert.equal(settings[0]!.until, undefined);
  await node.call("PUT", "/policies/api/settings", { key: "ada", remove: [{ setting: "block" }] });
  assert.equal(await limitsOf(node, "ada"), "blocked");

  // A new limit leaves the stored one.
  await node.override({ key: "org:1", limits: [daily("y", 60)] });
  assert.deepEqual(await limitsOf(node, "org:1"), [20, 60]);
}

export const liftsInFiles: StoredFormat<DatabaseRows> = {
  async read(context, rows) {
    const node = await start(context, rows);
    const { problems } = (await node.status()).nodes[0]!;
    assert.equal(problems.length, 1);
    assert.match(problems[0]!, /lifts the file's block of "ada" in api, and never ends/);
    await expectChanges(node);
    await eventually(async () => assert.deepEqual((await node.status()).nodes[0]!.problems, []));
  },
};

export const liftsInRedis: StoredFormat<RedisDump> = {
  async read(context, dump) {
    const { url } = await redisWith(context, dump);
    const node = await start(context, {}, url);
    await eventually(async () => assert.deepEqual(await limitsOf(node, "org:1"), [20, 50]));
    await expectChanges(node);
  },
};
