// A page in Chromium whose script calls a proxy of another origin.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Page } from "playwright-core";
import { launchChromium } from "tidegate-test-support/launch-chromium";
import type { TestContext } from "vitest";

/** Opens a page on a port of its own, for the time of a test. */
export async function openEmptyPage(context: TestContext): Promise<Page> {
  const site = createServer((_request, response) => response.end("empty"));
  await once(site.listen(0, "127.0.0.1"), "listening");
  context.onTestFinished(() => site.close().closeAllConnections());

  const browser = await launchChromium();
  context.onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}`);
  return page;
}

/** Returns the result of each call as the script sees it: "200", "429 with a wait" or "CORS error". */
export function callFourTimes(page: Page, url: string): Promise<string[]> {
  return page.evaluate(async (base) => {
    const results = [];
    // The header needs a preflight, and a browser caches preflights by URL.
    for (const path of ["/1", "/2", "/3", "/4"]) {
      try {
        const { status, headers } = await fetch(base + path, { headers: { "X-Api-Key": "ann" } });
        results.push(headers.has("Retry-After") ? `${status} with a wait` : `${status}`);
      } catch {
        results.push("CORS error");
      }
    }
    return results;
  }, url);
}
