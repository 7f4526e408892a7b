import assert from "node:assert/strict";
import type { Change } from "tidegate-control";
import { test } from "vitest";
import { diffOverride } from "../../../../src/frontends/admin/edits/key-diff.ts";

test("an unchanged item leaves the limits that version 0.2 has stored", () => {
  const by = { author: "billing", caller: "billing", reason: "sync", revision: undefined };
  const item = {
    limits: [{ algorithm: "fixed-window", name: "x", limit: 5, window: "1d" }],
  } as const;
  const change = { author: by.author, caller: by.caller } as Change;
  const cells = [{ name: "limit x", value: { ...item, hidesWritten: true }, change }];

  const diff = diffOverride([item], { cells, inFile: [], source: "file", by }, 0);

  assert.deepEqual(diff, { set: [], removed: [], conflict: undefined });
});
