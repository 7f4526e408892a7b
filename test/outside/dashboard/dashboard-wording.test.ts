// The dashboard states only what it knows, and its forms explain a rejection in their own words.

import assert from "node:assert/strict";
import { test } from "vitest";
import { at, createClock, startRecording } from "../../../packages/control/test/history/support.ts";
import {
  admin,
  assertUsable,
  check,
  openAt,
  openDashboard,
  press,
  save,
  screenshot,
  see,
  setting,
  startNode,
  submit,
  visit,
} from "./dashboard-browser.ts";

const PLANS = `
policies:
  api:
    limits: [{ algorithm: calendar-window, limit: 10, per: day }]
    plans:
      small: [{ algorithm: calendar-window, limit: 20, per: day }]
      pro: [{ algorithm: calendar-window, limit: 90, per: month }]
`;

test("a key whose next requests pass is allowed, with its large denial below", async (t) => {
  const { timers, jump } = createClock(at("03:00"));
  const limits = [{ algorithm: "calendar-window", limit: 100, per: "year" }] as const;
  const node = await startRecording(t, { policies: { api: { limits } } }, timers);
  for (const cost of [60, 50, 1, 1]) await node.check("ada", cost);
  jump(10_000);

  const page = await openAt(t, node, at("03:01"), "key?policy=api&key=ada");
  await see(page, /1 request was denied .* at a cost of 50/);
  await see(page, /^Allowed: .* 38 of 100 left/);
  await screenshot(page, "wording-large");

  await visit(page, "search?key=bo");
  await see(page, /the ten busiest of each policy.*enter the whole key/);
});

test("the grant form of a policy with plans says what to correct", async (t) => {
  const page = await openDashboard(t, await startNode(t, PLANS), "key?policy=api&key=ada");
  const dialog = page.getByRole("dialog");
  const end = page.getByLabel("End of the billing period");

  await press(page, "Grant units");
  await page.getByRole("spinbutton", { name: "Units" }).fill("5");
  await end.fill("2020-01-01T00:00");
  await submit(page);
  await see(dialog, "The end must be after the time of the grant.");
  await screenshot(page, "wording-grant");
  await assertUsable(page);

  await end.clear();
  await submit(page);
  await see(dialog, "Choose the customer's plan");
  assert.doesNotMatch(await dialog.innerText(), /periodEnd|\/1d/);

  await page.getByLabel("The customer's plan").selectOption("small");
  await save(page);
  await see(page, "5 more until");
  await screenshot(page, "wording-granted");
});

test("the override form starts from the key, and names no option of a command", async (t) => {
  const node = await startNode(t, PLANS);
  await admin(node, "policies/api/overrides", { key: "ada", plan: "pro" });
  const page = await openDashboard(t, node, "policy?name=api");
  const dialog = page.getByRole("dialog");

  await press(page, "Add override");
  await see(dialog, "Enter a key to see its settings.");
  await page.getByLabel("Key, pattern").fill("ada");
  assert.equal(await dialog.getByLabel("Plan").inputValue(), "pro");

  // A colleague is quicker.
  const { revision } = await admin<{ revision: number }>(node, "policies");
  await admin(node, "policies/api/overrides", { key: "ada", plan: "small", revision });
  await setting(page, "Plan").getByLabel("Ends after").fill("2h");
  await submit(page);
  await see(dialog, "Nothing was saved");
  assert.doesNotMatch(await dialog.innerText(), /revision/);
  assert.equal((await check(node, "ada")).limit, 20);
  await screenshot(page, "wording-conflict");
});
