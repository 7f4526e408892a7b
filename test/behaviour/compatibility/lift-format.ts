// What version 0.3 has added to the log of changes: the kind `lift`, and the fields `inherits`, `withPlan` and
// `graceUntil`. As with story.ts, change neither the calls nor the expectations.

import assert from "node:assert/strict";
import type { Scope } from "tidegate-test-support/suite-scope";
import { createConfiguration } from "../../../packages/server/src/configuration.ts";
import type { StoredFormat } from "./format.ts";
import { type DatabaseRows, SAMPLE_ACCESS, type StartedNode, startWith } from "./sample-service.ts";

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

const start = (context: Scope, rows: DatabaseRows) =>
  startWith(context, rows, { policies: policiesThatBlock("ada", "bob") });

async function limitsOf({ client }: StartedNode, key: string) {
  const { blocked, limits } = await client.usage({ policy: "api", key });
  return blocked ? "blocked" : limits.map(({ limit }) => limit);
}

export const liftsInFiles: StoredFormat<DatabaseRows> = {
  async record(context) {
    const node = await start(context, {});
    await node.override({ key: "org:1", limits: [daily("x", 20)] });
    await node.override({ key: "max", plan: "pro", limits: [daily("x", 30)] });
    for (const key of ["ada", "bob"]) await node.call("POST", "/policies/api/unblock", { key });

    const configuration = await createConfiguration({
      ports: { http: 0, grpc: 0, admin: 0 },
      data: { directory: node.directory },
      access: SAMPLE_ACCESS,
      policies: policiesThatBlock("ada"),
    });
    await node.service.reload({ configuration });

    const rows = await node.stopAndDump();
    const stored = Object.values(rows).join();
    for (const part of ['"kind":"lift"', '"inherits":true', '"withPlan":true', '"graceUntil":']) {
      assert.ok(stored.includes(part), part);
    }
    return rows;
  },
  async read(context, rows) {
    const node = await start(context, rows);
    assert.deepEqual((await node.status()).nodes[0]!.problems, []);

    // Without `inherits`, the raise would hide the plan of the pattern.
    assert.deepEqual(await limitsOf(node, "org:1"), [20, 50]);
    // Without `withPlan`, the file's `only` would hide the plan.
    assert.deepEqual(await limitsOf(node, "max"), [30, 50]);
    assert.deepEqual(await limitsOf(node, "ada"), [5, 50]);
    // His block has left the file in between, which has ended its lift.
    assert.equal(await limitsOf(node, "bob"), "blocked");
  },
};
