// Opens the dashboard of a real service in Chromium. A test fails on any error in the page's console, which includes
// violations of the content security policy, and on any request to another host.

import assert from "node:assert/strict";
import { join } from "node:path";
import axe from "axe-core";
import type { Browser, Locator, Page } from "playwright-core";
import { ADMIN_TOKEN, AS_ADMIN } from "tidegate-test-support/admin-token";
import { launchChromium } from "tidegate-test-support/launch-chromium";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, type TestContext } from "vitest";
import type { Service } from "../../../packages/server/src/service.ts";
import { ROOT } from "../../tidy/repository-files.ts";

/** A key has 3 units, and none comes back during a test. Tests append settings to this text. */
export const POLICIES = `
policies:
  api:
    nearLimit: 90%
    limits: [{ algorithm: token-bucket, capacity: 3, refill: 1/d }]
`;

/** Starts before the first test of a file, and not at all if its tests are left out. */
export let browser: Browser;
beforeAll(async () => {
  browser = await launchChromium();
});
afterAll(() => browser.close());

/** Starts a service with this configuration file, until the end of the test. */
export async function startNode(t: TestContext, yaml = POLICIES): Promise<TidegateProcess> {
  const node = await startTidegate(yaml);
  t.onTestFinished(() => node.stop());
  return node;
}

/**
 * Opens the page at `#/path`. With `now`, the clock of the browser stands at that time.
 * Call it after the start of the service: the page then closes first, and logs no lost connection.
 */
export async function openDashboard(
  t: TestContext,
  node: Pick<TidegateProcess, "adminPort">,
  path = "",
  now?: string,
): Promise<Page> {
  const page = await browser.newPage({ timezoneId: "UTC" });
  if (now) await page.clock.setFixedTime(now);
  page.setDefaultTimeout(60_000);

  const base = `http://127.0.0.1:${node.adminPort}/`;
  const problems = collectProblems(page, base);
  t.onTestFinished(async () => {
    await page.close();
    assert.deepEqual(problems, []);
  });

  // Signs in, as the banner's link does. A service with its own admins rejects that token, and asks for another.
  if (await acceptsLocalToken(base)) {
    await page.goto(`${base}#token=${ADMIN_TOKEN}`, { waitUntil: "commit" });
    await see(page, "Signed in as local");
    await page.goto("about:blank");
  }
  await page.goto(`${base}#/${path}`);
  return page;
}

/** Opens the dashboard of a node in this process, which runs on a manual clock. The browser's clock stands at `now`. */
export function openAt(t: TestContext, { service }: { service: Service }, now: string, path = "") {
  return openDashboard(t, { adminPort: service.addresses.admin.port }, path, now);
}

async function acceptsLocalToken(base: string): Promise<boolean> {
  const { ok } = await fetch(`${base}admin/v1/changes`, { headers: AS_ADMIN });
  return ok;
}

/** Returns a list that grows by each error of the page, and by each request that leaves `base`. */
function collectProblems(page: Page, base: string): string[] {
  const problems: string[] = [];
  page.on("pageerror", (error) => problems.push(String(error.stack)));
  page.on("request", (request) => {
    if (!request.url().startsWith(base)) problems.push(`request to ${request.url()}`);
  });
  page.on("console", (message) => {
    // Chromium logs each rejection of the API, also if the page handles it.
    const isRejection = message.location().url.startsWith(`${base}admin/v1/`);
    if (message.type() === "error" && !isRejection) problems.push(message.text());
  });
  return problems;
}

/** Goes to another page of the dashboard, without a reload. */
export const visit = (page: Page, path: string) => page.goto(new URL(`#/${path}`, page.url()).href);

/** Waits for a text. */
export const see = (within: Page | Locator, text: string | RegExp) =>
  within.getByText(text).first().waitFor();

/** Returns the card with exactly this heading. */
export const card = (page: Page, name: string) =>
  page.locator(".card", { has: page.getByRole("heading", { name, exact: true }) });

/** Returns the lines of a setting, such as "Plan" or 'Limit "month"': in the open form, or in the table of the page. */
export function setting(page: Page, name: string, where: "form" | "page" = "form"): Locator {
  const has = page.getByRole("rowheader", { name, exact: true });
  return page.locator(where === "form" ? "dialog" : "main").locator("tr", { has });
}

/** Saves a picture of the whole page in node_modules/.cache/screenshots. */
export const screenshot = (page: Page, name: string) =>
  page.screenshot({
    fullPage: true,
    path: join(ROOT, `node_modules/.cache/screenshots/${name}.png`),
  });

/** Makes the latest chart that is drawn from now on available as `window.plot`. */
export async function exposeNextChart(page: Page): Promise<void> {
  // The bundle does not expose its charts. uPlot assigns `posToVal` to each new one, so a setter can capture it.
  await page.evaluate(`void Object.defineProperty(Object.prototype, "posToVal", {
    set(value) {
      window.plot = Object.defineProperty(this, "posToVal", { value, writable: true });
    },
  })`);
}

/** Clicks the first button with exactly this name. */
export const press = (within: Page | Locator, name: string) =>
  within.getByRole("button", { name, exact: true }).first().click();

/** Moves the cursor to the end of the first chart. */
export async function pointAtLastStep(page: Page): Promise<void> {
  // The charts are drawn by uPlot, whose plotting area has this class.
  const chart = page.locator(".u-over").first();
  await chart.hover();
  await chart.hover({ position: { x: (await chart.boundingBox())!.width - 2, y: 20 } });
}

/** Submits the open form. */
export async function submit(page: Page, reason = "ticket 7"): Promise<void> {
  await page.getByLabel("Reason").fill(reason);
  await page.keyboard.press("Enter");
}

/** Submits the open form, and waits until the change is accepted. */
export async function save(page: Page, reason?: string): Promise<void> {
  await submit(page, reason);
  await page.locator("dialog").waitFor({ state: "detached" });
}

const SCREENS = [
  { colorScheme: "dark", width: 400 },
  { colorScheme: "light", width: 1_400 },
] as const;

/** Checks on both screens that the page is accessible, and does not scroll sideways. It stays on the wide one. */
export async function assertUsable(page: Page): Promise<void> {
  await page.evaluate(axe.source);
  for (const { colorScheme, width } of SCREENS) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 900 });

    const { violations } = await page.evaluate<axe.AxeResults>("axe.run({ preload: false })");
    const found = violations.flatMap(({ nodes }) =>
      nodes.map((node) => `${node.html}: ${node.failureSummary}`),
    );
    assert.deepEqual(found, [], `${page.url()}, ${colorScheme}: ${found}`);

    const scrolls = await page
      .locator("html, dialog")
      .evaluateAll((all) => all.some((element) => element.scrollWidth > element.clientWidth));
    assert.equal(scrolls, false, `${page.url()} scrolls sideways at ${width} px`);
  }
}

/** Checks a key. Only a denial has a `problem`. */
export async function check(node: TidegateProcess, key: string, cost = 1, policy = "api") {
  const response = await fetch(`http://127.0.0.1:${node.httpPort}/v1/check`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ policy, key, cost }),
  });
  return (await response.json()) as {
    allowed: boolean;
    limit: number;
    problem: { instance: string };
  };
}

/** Calls the admin API: PUT with a body, else GET. */
export async function admin<T>(node: TidegateProcess, path: string, body?: object): Promise<T> {
  const response = await fetch(`http://127.0.0.1:${node.adminPort}/admin/v1/${path}`, {
    method: body ? "PUT" : "GET",
    headers: { ...AS_ADMIN, "content-type": "application/json" },
    body: body ? JSON.stringify({ reason: "by the API", ...body }) : null,
  });
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text);
}
