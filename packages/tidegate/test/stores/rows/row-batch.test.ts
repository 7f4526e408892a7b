// A batch of calls on the rows of a database, without the database.

import assert from "node:assert/strict";
import { test } from "vitest";
import { rowOfNode } from "../../../src/stores/rows/node-rows.ts";
import { RowBatch } from "../../../src/stores/rows/row-batch.ts";

test("an announcement fails on a row of nodes that it cannot read, and leaves the row as it is", () => {
  const batch = new RowBatch();
  batch.add({ kind: "announce", limiter: "a", ttlMs: 3_000, roster: "api" });
  const stored = new Map([[rowOfNode("a"), "another format"]]);

  const { results, changes } = batch.run(stored, 1_000_000);

  assert.deepEqual(results.map(Object.keys), [["error"]]);
  assert.deepEqual(changes, []);
});
