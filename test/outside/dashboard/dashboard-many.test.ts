// The dashboard of a service with 100,000 overrides, in Chromium.

import assert from "node:assert/strict";
import { test } from "vitest";
import { openDashboard, press, save, see, startNode, visit } from "./dashboard-browser.ts";

const LIMITS = "[{ algorithm: token-bucket, capacity: 3, refill: 1/d }]";
const POLICIES = `policies: { api: { limits: ${LIMITS}, plans: { pro: ${LIMITS} } } }`;

test("one of 100,000 overrides is found and removed, and no page loads them all", async (t) => {
  const node = await startNode(t, POLICIES);
  for (let from = 0; from < 100_000; from += 1_000) {
    const set = Array.from({ length: 1_000 }, (_, index) => ({
      key: `org:${from + index}`,
      plan: "pro",
    }));
    const { status } = await fetch(
      `http://127.0.0.1:${node.adminPort}/admin/v1/policies/api/overrides`,
      {
        method: "PATCH",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ set, reason: "nightly sync", author: "billing" }),
      },
    );
    assert.equal(status, 200);
  }
  const page = await openDashboard(t, node);
  const sizes: number[] = [];
  page.on("response", (response) => {
    if (response.url().includes("/admin/v1/"))
      sizes.push(Number(response.headers()["content-length"]));
  });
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
  assert.ok(Math.max(...sizes) < 50_000, `${sizes}`);
  await visit(page, "");
  const names: string[] = [];
  const both = page.waitForEvent("download", (file) => names.push(file.suggestedFilename()) === 2);
  await press(page, "Download as YAML");
  await both;
  assert.deepEqual(names, ["policies.yaml", "api.overrides.csv"]);
});
