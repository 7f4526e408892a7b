// A reload of the configuration file in the dashboard's list of changes.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "vitest";
import { assertUsable, openDashboard, see, startNode } from "./dashboard-browser.ts";

const FILE = `
policies:
  api:
    limits: [{ algorithm: fixed-window, limit: 5, window: 1m }]
    plans: { pro: [{ algorithm: fixed-window, limit: 50, window: 1m }] }
`;

test("a reload shows its counts, and has no values to compare or undo", async (t) => {
  const node = await startNode(t, FILE);
  const page = await openDashboard(t, node, "changes");
  await see(page, "No changes found.");

  const overrides = "    overrides: [{ key: ada, plan: pro }, { key: bob, plan: pro }]\n";
  writeFileSync(node.file, `${FILE}${overrides}forwardAuth: { gate: { policy: api, key: ip } }\n`);
  await see(page, "2 keys gain a plan");
  await see(page, "forwardAuth was edited");

  const entries = page.locator(".entry");
  assert.deepEqual(await entries.getByRole("link").allTextContents(), ["api"]);
  assert.equal(await entries.getByRole("button").count(), 0);
  assert.equal(await entries.getByText("Before and after").first().isVisible(), false);
  await assertUsable(page);
});
