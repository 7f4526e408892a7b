// The changes of a key between versions. Those before 0.4 read each change as one whole override.

import assert from "node:assert/strict";
import { test } from "vitest";
import { startWith } from "./sample-service.ts";

const daily = (name: string, limit: number) => ({
  algorithm: "fixed-window",
  name,
  limit,
  window: "1d",
});
const limits = [daily("x", 1), daily("y", 2)];
const settings = { policies: { api: { limits, plans: { pro: limits, team: limits } } } };
const x = { limits: [daily("x", 20)] };
const y = { limits: [daily("y", 30)] };

test("a change that version 0.3 would misread has a new kind, and withdraws nothing there", async (context) => {
  const node = await startWith(context, {}, settings);
  const saves = [
    ["a", [{ plan: "pro" }], "plan"],
    ["a", [x], "override"],
    ["a", [y], "override-cells"],
    ["a", [{ blocked: true }], "override-2"],
    ["b", [{ plan: "pro" }, { ...x, for: "1h" }], "override-cells"],
    ["b", [{ plan: "team" }], "plan-cells"],
    ["c", [{ off: "x" }], "override-cells"],
  ] as const;
  for (const [revision, [key, set]] of saves.entries()) {
    await node.call("PUT", "/policies/api/settings", { key, set, revision });
  }

  const stored = Object.entries(await node.stopAndDump())
    .filter(([path]) => path.startsWith("changes/"))
    .map(([, text]) => JSON.parse(text));

  assert.deepEqual(
    stored.map(({ kind, replaces }) => [kind, replaces]),
    saves.map(([, , kind]) => [kind, undefined]),
  );
});
