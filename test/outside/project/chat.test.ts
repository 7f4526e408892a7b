// examples/chat in Chromium.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Page } from "playwright-core";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { browser, see } from "../dashboard/dashboard-browser.ts";

/** Stops the server's clock, so that no message comes back on a slow machine. */
const STOPPED_CLOCK = "data:text/javascript,performance.now = () => 0";

test("the tabs of a user share a limit, and only the sender sees a denial", async (t) => {
  const args = [
    "--conditions=@tidegate/source",
    "--import",
    STOPPED_CLOCK,
    "examples/chat/server.ts",
    "0",
  ];
  const server = spawn(process.execPath, args, { cwd: ROOT, stdio: ["ignore", "pipe", "inherit"] });
  t.onTestFinished(() => {
    server.kill("SIGKILL");
  });
  const url = String(await once(server.stdout, "data")).trim();

  const errors: Error[] = [];
  async function join(name: string) {
    const page = (await browser.newPage()).on("pageerror", (error) => errors.push(error));
    page.setDefaultTimeout(60_000);
    await page.goto(url);
    await enter(page, "Name", name);
    await page.getByLabel("Message").waitFor();
    return page;
  }

  const [ada, adaAgain, bob] = [await join("ada"), await join("ada"), await join("bob")];

  // Five messages use up Ada's limit.
  for (const text of "12345") await enter(ada, "Message", text);
  await see(bob, "ada: 5");

  await enter(adaAgain, "Message", "6");
  await see(adaAgain, "Too fast. Send it again in 3 s.");
  assert.equal(await adaAgain.getByLabel("Message").inputValue(), "6");

  await enter(bob, "Message", "<b>hello</b>");
  await see(ada, "bob: <b>hello</b>");
  assert.equal(await ada.locator("#log p").count(), 6);
  assert.equal(await ada.getByRole("status").textContent(), "");
  assert.deepEqual(errors, []);
});

async function enter(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label).fill(text);
  await page.keyboard.press("Enter");
}
