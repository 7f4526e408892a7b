// What version 0.4 has added to the log of changes: a change of a key names the cells that it writes. As with story.ts,
// change neither the calls nor the expectations.

import assert from "node:assert/strict";
import type { Scope } from "tidegate-test-support/suite-scope";
import type { StoredFormat } from "./format.ts";
import { type DatabaseRows, type StartedNode, startWith } from "./sample-service.ts";

const daily = (name: string, limit: number) => ({
  algorithm: "fixed-window",
  name,
  limit,
  window: "1d",
});
const api = {
  limits: [daily("x", 1), daily("y", 2), daily("z", 3)],
  plans: { pro: [daily("x", 5), daily("y", 50), daily("z", 500)] },
  overrides: [{ key: "ada", blocked: true }],
};
const until = "2099-01-01T00:00:00Z";

const start = (context: Scope, rows: DatabaseRows) =>
  startWith(context, rows, { policies: { api } });

async function limitsOfAda({ client }: StartedNode) {
  const { blocked, limits } = await client.usage({ policy: "api", key: "ada" });
  return blocked ? "blocked" : limits.map(({ limit }) => limit);
}

export const cellsInFiles: StoredFormat<DatabaseRows> = {
  async record(context) {
    const node = await start(context, {});
    const save = (fields: object) =>
      node.call("PUT", "/policies/api/settings", { key: "ada", ...fields });
    await node.call("POST", "/policies/api/unblock", { key: "ada", until });
    await save({ set: [{ plan: "pro" }, { limits: [daily("x", 20), daily("y", 30)] }] });
    await save({ set: [{ off: "z", until }], remove: [{ setting: "limit y" }], revision: 2 });
    return node.stopAndDump();
  },
  async read(context, rows) {
    const node = await start(context, rows);
    assert.deepEqual(await limitsOfAda(node), [20, 50]);

    await node.undo({ id: "3" });
    assert.deepEqual(await limitsOfAda(node), [20, 30, 500]);
    await node.undo({ id: "1" });
    assert.equal(await limitsOfAda(node), "blocked");
  },
};
