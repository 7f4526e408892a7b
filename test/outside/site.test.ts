// Builds the documentation site, and reads it in Chromium from a plain file server.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { globSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { after, type TestContext, test } from "node:test";
import express from "express";
import type { Page } from "playwright-core";
import { eventually } from "../support/eventually.ts";
import { ROOT, read } from "../tidy/repository-files.ts";
import { browser } from "./dashboard-browser.ts";

const HTML = "site/dist/html";
execFileSync(process.execPath, ["scripts/docs.mjs", "--build"], { cwd: ROOT, encoding: "utf8" });
const server = express()
  .use(express.static(ROOT + HTML))
  .listen(0, "127.0.0.1");
after(() => server.close());
await once(server, "listening");
const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;

/** The test fails on any error of the page, and on any request to another host. */
async function open(t: TestContext, path: string, width = 1_400): Promise<Page> {
  const page = await browser.newPage({ viewport: { width, height: 900 } });
  page.setDefaultTimeout(60_000);
  const problems: string[] = [];
  page.on("pageerror", (error) => problems.push(String(error)));
  page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
  page.on("request", (request) => request.url().startsWith(base) || problems.push(request.url()));
  t.after(async () => {
    await page.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(base + path, { waitUntil: "networkidle" });
  return page;
}

test("no page or style sheet embeds a file of another host", () => {
  const files = globSync(`${HTML}/**/*.{html,css}`, { cwd: ROOT });
  assert.ok(files.length > 50);
  const foreign = /(<(?!a )\w+ [^>]*\b(src|href)=|url\(|@import )["']?(https?:)?\/\//;
  assert.deepEqual(
    files.filter((file) => foreign.test(read(file))),
    [],
  );
});

test("the sidebar leads to a page with its picture", async (t) => {
  const page = await open(t, "faq.html");
  await page.locator("aside").getByRole("link", { name: "Choose a coordination" }).click();
  await page.waitForURL("**/coordination.html");
  await page.reload({ waitUntil: "networkidle" });
  await page.getByAltText("Four ways to share a limit").evaluate((image) => image.decode());
});

test("the search finds a recipe", async (t) => {
  const page = await open(t, "");
  const field = page.locator(".rp-search-panel__input");
  // The button works only after the scripts of the page have started.
  await eventually(async () => {
    if (!(await field.isVisible())) await page.locator(".rp-search-button").click();
    assert.ok(await field.isVisible());
  });
  await field.fill("millionths");
  await page.locator(".rp-suggest-item a[href*=llm-tokens]").first().click();
  await page.getByRole("heading", { name: "Limit LLM tokens" }).waitFor();
});

test("wide tables do not widen the page of a phone", async (t) => {
  const page = await open(t, "measurements/faults.html", 400);
  assert.ok((await page.locator("html").evaluate((html) => html.scrollWidth)) <= 400);
});
