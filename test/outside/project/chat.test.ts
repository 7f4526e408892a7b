// Runs the server of examples/chat, and uses its page in Chromium. Each user may send five messages at once, and gets
// another every three seconds.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Page } from "playwright-core";
import { type TestContext, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { browser, see } from "../dashboard/dashboard-browser.ts";

/** Stops the server's clock, so that no limit refills during a slow test. */
const STOPPED_CLOCK = "data:text/javascript,performance.now = () => 0";

/** Starts the example on a free port, and returns the URL that it prints. */
async function startChat(t: TestContext): Promise<string> {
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
  return String(await once(server.stdout, "data")).trim();
}

test("the tabs of a user share a limit, and only the sender sees a denial", async (t) => {
  const url = await startChat(t);
  const errors: Error[] = [];
  async function join(name: string) {
    const page = (await browser.newPage()).on("pageerror", (error) => errors.push(error));
    page.setDefaultTimeout(60_000);
    await page.goto(url);
    await enter(page, "Name", name);
    await page.getByLabel("Message").waitFor();
    return page;
  }

  const [ada, adasOtherTab, bob] = [await join("ada"), await join("ada"), await join("bob")];

  // Five messages use up Ada's limit.
  for (const text of "12345") await enter(ada, "Message", text);
  await see(bob, "ada: 5");

  // Her other tab is denied too, and keeps the text for another try.
  await enter(adasOtherTab, "Message", "6");
  await see(adasOtherTab, "Too fast. Send it again in 3 s.");
  assert.equal(await adasOtherTab.getByLabel("Message").inputValue(), "6");

  // Bob has his own limit. Ada's first tab shows her five messages and his, as plain text, and no denial.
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
