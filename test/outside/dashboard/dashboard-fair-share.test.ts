// A fair share on the dashboard.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { OverridePage } from "../../../packages/server/src/node/resources.ts";
import {
  admin,
  assertUsable,
  check,
  openDashboard,
  press,
  save,
  see,
  startNode,
  visit,
} from "./dashboard-browser.ts";

const POLICIES = `
policies:
  api:
    limits: [{ algorithm: fair-share, capacity: 100, refill: 10/d }]
    plans:
      pro: [{ algorithm: fair-share, weight: 2, guaranteed: 1/d }]
`;

test("a key of a fair share gets a weight, and its override has no bucket of its own", async (t) => {
  const node = await startNode(t, POLICIES);
  while ((await check(node, "acme")).allowed);
  const page = await openDashboard(t, node, "key?policy=api&key=acme");
  await see(page, 'Denied: the fair share "api" has nothing left for this key');
  await assertUsable(page);
  await press(page, "Override limits");
  await page.getByLabel("Weight").fill("4");
  await save(page);
  await see(page, "burst of 100 shared by all keys, refilled at 10/d, with weight 4");
  const { overrides } = await admin<OverridePage>(node, "policies/api/overrides");
  assert.deepEqual(overrides[0]!.limits, [
    { algorithm: "fair-share", name: "/fair-share", weight: 4 },
  ]);
  await visit(page, "policy?name=api");
  await see(page, "a fair share, with weight 2 and 1/d guaranteed");
});
