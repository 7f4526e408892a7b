// The dashboard of a service with 100,000 overrides, in Chromium. Its lists come from the admin API a page at a time,
// and the service does the filtering, so no response may be large.

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { AS_ADMIN } from "tidegate-test-support/admin-token";
import { test } from "vitest";
import { openDashboard, press, save, see, startNode, visit } from "./dashboard-browser.ts";

const LIMITS = "[{ algorithm: token-bucket, capacity: 3, refill: 1/d }]";
const POLICIES = `policies: { api: { limits: ${LIMITS}, plans: { pro: ${LIMITS} } } }`;

const OVERRIDES = 100_000;
const BATCH_SIZE = 1_000;
const MAX_RESPONSE_BYTES = 50_000;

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
      headers: { ...AS_ADMIN, "content-type": "application/json" },
      body: JSON.stringify({ set, reason: "nightly sync", author: "billing" }),
    });
    assert.equal(status, 200);
  }
}

/** Returns a list that grows by the size of each response of the admin API. */
function recordResponseSizes(page: Page): number[] {
  const responseBytes: number[] = [];
  page.on("response", (response) => {
    if (response.url().includes("/admin/v1/"))
      responseBytes.push(Number(response.headers()["content-length"]));
  });
  return responseBytes;
}

/** Presses the button for the download, and returns the names of the files. */
async function downloadTwoFiles(page: Page): Promise<string[]> {
  const names: string[] = [];
  const bothDownloads = page.waitForEvent("download", (file) => {
    names.push(file.suggestedFilename());
    return names.length === 2;
  });
  await press(page, "Download as YAML");
  await bothDownloads;
  return names;
}

test("one of 100,000 overrides is found and removed, and no page loads them all", async (t) => {
  const node = await startNode(t, POLICIES);
  await addOverrides(node.adminPort);
  const page = await openDashboard(t, node);
  const responseBytes = recordResponseSizes(page);

  // The list grows by 25 at a time.
  await see(page, "100,000 overrides");
  await visit(page, "policy?name=api");
  await press(page, "Show more (99,975 left)");
  await see(page, "Show more (99,950 left)");

  // The filter ignores case, and finds org:7777 and org:77770 to org:77779. The first is removed.
  await page.getByLabel("Filter overrides").fill("ORG:7777");
  await see(page, "org:77779");
  await press(page, "Edit");
  await page.getByLabel("Remove this change").check();
  await save(page);

  // Each override was a change, and so was the removal.
  await visit(page, "changes");
  await see(page, "100,001 changes");
  await page.getByLabel("Filter changes").fill("removed");
  await see(page, /^1 change$/);
  await see(page, "org:7777");
  assert.ok(Math.max(...responseBytes) < MAX_RESPONSE_BYTES, `${responseBytes}`);

  await visit(page, "");
  const names = await downloadTwoFiles(page);
  assert.deepEqual(names, ["policies.yaml", "api.overrides.csv"]);
});
