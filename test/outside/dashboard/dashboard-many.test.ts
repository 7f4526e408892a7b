// The dashboard of a service with 100,000 overrides, in Chromium.

import assert from "node:assert/strict";
import { test } from "vitest";
import { openDashboard, press, save, see, startNode, visit } from "./dashboard-browser.ts";

const LIMITS = "[{ algorithm: token-bucket, capacity: 3, refill: 1/d }]";
const POLICIES = `policies: { api: { limits: ${LIMITS}, plans: { pro: ${LIMITS} } } }`;

const OVERRIDES = 100_000;
const BATCH_SIZE = 1_000;

/** Gives the plan `pro` to the keys from org:0 on. */
async function addOverrides(adminPort: number): Promise<void> {
  const url = `http://127.0.0.1:${adminPort}/admin/v1/policies/api/overrides`;
  for (let from = 0; from < OVERRIDES; from += BATCH_SIZE) {
    const set = Array.from({ length: BATCH_SIZE }, (_, index) => ({
      key: `org:${from + index}`,
      plan: "pro",
    }));
    const { status } = await fetch(url, {
      method: "PATCH",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ set, reason: "nightly sync", author: "billing" }),
    });
    assert.equal(status, 200);
  }
}

test("one of 100,000 overrides is found and removed, and no page loads them all", async (t) => {
  const node = await startNode(t, POLICIES);
  await addOverrides(node.adminPort);
  const page = await openDashboard(t, node);
  const responseBytes: number[] = [];
  page.on("response", (response) => {
    if (response.url().includes("/admin/v1/"))
      responseBytes.push(Number(response.headers()["content-length"]));
  });

  // The list grows by 25 at a time.
  await see(page, "100,000 overrides");
  await visit(page, "policy?name=api");
  await press(page, "Show more (99,975 left)");
  await see(page, "Show more (99,950 left)");

  await page.getByLabel("Filter overrides").fill("ORG:7777");
  await see(page, "org:77779");
  await press(page, "Remove");
  await save(page);

  await visit(page, "changes");
  await see(page, "100,001 changes");
  await page.getByLabel("Filter changes").fill("removed");
  await see(page, /^1 change$/);
  await see(page, "org:7777");
  assert.ok(Math.max(...responseBytes) < 50_000, `${responseBytes}`);

  await visit(page, "");
  const names: string[] = [];
  const bothDownloads = page.waitForEvent("download", (file) => {
    names.push(file.suggestedFilename());
    return names.length === 2;
  });
  await press(page, "Download as YAML");
  await bothDownloads;
  assert.deepEqual(names, ["policies.yaml", "api.overrides.csv"]);
});
