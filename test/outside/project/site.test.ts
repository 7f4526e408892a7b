// Builds the documentation site once, and reads it in Chromium from a plain file server. The tests cover its
// navigation, its search, and the reference that is generated from docstrings. Selectors that begin with `.rp-` belong
// to the theme of Rspress.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, cpSync, globSync, readFileSync, symlinkSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import express from "express";
import type { Page } from "playwright-core";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { afterAll, beforeAll, describe, type TestContext, test } from "vitest";
import { allFiles, ROOT, read } from "../../tidy/repository-files.ts";
import { browser } from "../dashboard/dashboard-browser.ts";

const HTML = "site/dist/html";
// Without the address of a repository, links to its files lead to copies.
const env = { ...process.env, GITHUB_REPOSITORY: "", NODE_ENV: undefined };
execFileSync(process.execPath, ["scripts/docs.mjs", "--build"], { cwd: ROOT, env });

const server = express()
  .use(express.static(ROOT + HTML))
  .listen(0, "127.0.0.1");
afterAll(() => server.close());
await once(server, "listening");
const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;

/** Opens a page of the site. The test fails on any error of the page, and on any request to another host. */
async function openPage(scope: Scope, path: string, width = 1_400): Promise<Page> {
  const page = await browser.newPage({ viewport: { width, height: 900 } });
  page.setDefaultTimeout(60_000);

  const problems: string[] = [];
  page.on("pageerror", (error) => problems.push(String(error)));
  page.on("console", (message) => {
    if (message.type() === "error") problems.push(message.text());
  });
  page.on("request", (request) => {
    if (!request.url().startsWith(base)) problems.push(request.url());
  });

  scope.onTestFinished(async () => {
    await page.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(base + path, { waitUntil: "networkidle" });
  return page;
}

test("no page or style sheet embeds a file of another host", () => {
  const files = globSync(`${HTML}/**/*.{html,css}`, { cwd: ROOT });
  assert.ok(files.length > 50);

  // Any address of another host, except in a link.
  const foreign = /(<(?!a )\w+ [^>]*\b(src|href)=|url\(|@import )["']?(https?:)?\/\//;
  const embedding = files.filter((file) => foreign.test(read(file)));
  assert.deepEqual(embedding, []);
});

test("the sidebar leads to a page with its picture", async (t) => {
  const page = await openPage(t, "faq.html");
  // A click can miss the link while its group unfolds.
  await eventually(async () => {
    await page
      .locator("aside")
      .getByRole("link", { name: "Share a limit between servers" })
      .click();
    assert.equal(page.url(), `${base}coordination.html`);
  });
  await page.reload({ waitUntil: "networkidle" });
  await page.getByAltText("Four ways to share a limit").evaluate((image) => image.decode());
});

/** Types into the search, and returns the addresses of the results. */
async function search(page: Page, words: string): Promise<string[]> {
  const field = page.locator(".rp-search-panel__input");
  // The button works only after the scripts of the page have started.
  await eventually(async () => {
    if (!(await field.isVisible())) await page.locator(".rp-search-button").click();
    assert.ok(await field.isVisible());
  });
  await field.fill(words);
  await page.locator(".rp-search-panel__search-icon--loading").waitFor({ state: "detached" });
  const links = page.locator(".rp-suggest-item a");
  return links.evaluateAll((all) => all.map((link) => link.getAttribute("href")!));
}

/** Questions as users type them, and the page that answers each. */
const QUESTIONS = {
  // Getting started
  "how do I rate limit an express app": "start/http",
  "fastapi middleware": "start/python",
  "nestjs guard": "start/http",

  // Recipes
  "prevent brute force on login": "recipes/login",
  "prepaid credits": "recipes/plans",
  "different limits for free and paid users": "recipes/plans",
  "limit openai spending per user": "recipes/llm-tokens",
  "throttle calls to a third-party API": "recipes/background-jobs",
  "server action": "recipes/server-actions",
  SvelteKit: "recipes/sveltekit",
  "GraphQL cost": "recipes/graphql",
  "limit each MCP tool": "recipes/mcp",
  "monthly quota per API key": "recipes/plans",

  // Policies, middleware and calls
  "allowlist an IP address": "policies",
  "get the real client IP behind a load balancer": "middleware",
  "customize the 429 response": "middleware",
  "token bucket vs sliding window": "algorithms",
  "unit testing without redis": "testing",
  "change a limit without restarting": "policies",
  "skip health checks": "middleware",
  "reset a user's counter": "calls",
  "whitelist a customer": "policies",
  "ban an abusive user": "policies",
  "rate limit by user id": "middleware",
  "trust proxy x-forwarded-for": "middleware",
  "reset counter after login": "calls",
  "jest mock time": "testing",

  // Stores and their failures
  "what happens if redis is down": "failures",
  "share limits across multiple servers": "coordination",
  "can I use postgres instead of redis": "stores",
  "migrate to Redis": "backup",
  timeout: "failures",
  Prisma: "stores",
  "redis down fail open": "failures",
  "reuse existing ioredis client": "redis",

  // Operations
  upgrade: "operations",
  "prometheus metrics": "monitoring",
  "restore a backup": "backup",
  "helm chart": "kubernetes",
  "is it ready for production": "production",

  // Platforms and common doubts
  "does it work on Vercel": "faq",
  "AWS Lambda": "faq",
  Supabase: "faq",
  "is MySQL supported": "faq",
  ElastiCache: "faq",
  "OTP SMS codes": "faq",
  "does it stop DDoS": "faq",
  GDPR: "faq",
  "commonjs require": "runtimes",
};

describe("the search answers questions", () => {
  const scope = suiteScope();
  let page: Page;
  beforeAll(async () => {
    page = await openPage(scope, "");
  });

  for (const [question, answer] of Object.entries(QUESTIONS)) {
    test(`"${question}" finds ${answer} among the first three`, async () => {
      const topThree = (await search(page, question)).slice(0, 3);
      assert.ok(
        topThree.some((link) => link.startsWith(`/${answer}.html`)),
        topThree.join(" "),
      );
    });
  }

  for (const question of ["per user", "429 retry-after"]) {
    test(`"${question}" finds a start page first`, async () => {
      assert.match((await search(page, question))[0]!, /^\/start\/http/);
    });
  }

  test("the name of a hook finds the reference", async () => {
    await search(page, "onCircuitChange");
    await page.keyboard.press("Enter");
    await page.getByText("A circuit breaker of the store changed its state").waitFor();
  });

  test("the name of a framework opens its tab", async () => {
    await search(page, "koa");
    await page.keyboard.press("Enter");
    await page.getByText("For Koa 2.14").waitFor();
    await page.locator(".tabs > h2", { hasText: "Hono" }).click();
    await page.getByText("For Hono 4").waitFor();
    await page.reload();
    await page.getByText("For Hono 4").waitFor();
    assert.equal(await page.locator(".tab:visible").count(), 1);
  });
});

test("llms.txt leads to the Markdown of every page in the sidebar", async () => {
  const get = async (path: string) => (await fetch(base + path)).text();
  const text = await get("llms.txt");
  assert.match(text, /^# Tidegate\n\n> .+\n\n## Guide\n/);

  // Each page is a line "- [TITLE](PATH.md)", perhaps with ": SUMMARY".
  const links = [...text.matchAll(/^- \[.+?\]\((\S+\.md)\)(: .+)?$/gm)];
  assert.equal(links.length, read("docs/README.md").match(/^- /gm)!.length);
  for (const [, path] of links) assert.match(await get(path!), /^# /m, path);
});

test("the browser builds no index, and the one of the build has only pages for users", () => {
  assert.deepEqual(globSync(`${HTML}/static/search_index*`, { cwd: ROOT }), []);
  const { sections } = JSON.parse(read("site/dist/search-index.json"));
  const pages = sections.map(({ page }: { page: string }) => page).join();
  assert.doesNotMatch(pages, /design|measurements|changelog/);
  assert.deepEqual(globSync(`${HTML}/{contributing,decisions,measurements}`, { cwd: ROOT }), []);
});

test("a link to a measurement leads to its copy", async (t) => {
  const page = await openPage(t, "gossip.html");

  const opened = page.waitForEvent("popup");
  await page.getByRole("link", { name: "close to the limit" }).click();
  assert.match(await (await opened).locator(":target").innerText(), /Typical figures/);
});

test("in a workflow, a link to a measurement leads to the repository", async () => {
  const directory = temporaryFolder("site");
  const { copyPages } = await import(`${ROOT}site/pages.mjs`);
  const reference = { pageOf: (_: string, path: string) => /\.ts$/.exec(path)?.[0] };

  copyPages(directory, reference, {
    GITHUB_SERVER_URL: "https://example.com",
    GITHUB_REPOSITORY: "a/b",
    GITHUB_REF_NAME: "v1",
  });

  const link = "(https://example.com/a/b/blob/v1/docs/measurements/gossip.md#typical-figures)";
  assert.ok(readFileSync(join(directory, "gossip.md"), "utf8").includes(link));
  assert.deepEqual(globSync("public/files", { cwd: directory }), []);
});

test("the landing page has the logo of the dashboard, the version, and the way to install", async (t) => {
  const page = await openPage(t, "");
  const { version } = JSON.parse(read("packages/tidegate/package.json"));
  await page
    .locator("header")
    .getByRole("link", { name: `Version ${version}` })
    .waitFor();

  await page.locator("header img[src$='icon.svg']").evaluate((image) => image.decode());
  // The attribute `d` is the outline of the logo.
  const [drawing] = / d="[^"]+"/.exec(read(`${HTML}/icon.svg`))!;
  assert.ok(read("packages/server/src/frontends/admin/dashboard-files.ts").includes(drawing));

  await page.getByText(codeBlocks("docs/install.md")[0]!.code.trim()).waitFor();
  await page.getByRole("link", { name: "Run the service" }).click();
  await page.waitForURL("**/start/service.html");
});

/** Goes from the landing page to the reference of a type, in two clicks. */
async function openReference(t: TestContext, name: string): Promise<Page> {
  const page = await openPage(t, "");
  await page.locator("header").getByRole("link", { name: "Reference" }).click();
  await page.locator(".rp-doc").getByRole("link", { name, exact: true }).click();
  await page.getByRole("heading", { name: `${name} in tidegate` }).waitFor();
  return page;
}

test("two clicks lead to every option of createLimiter, with its default", async (t) => {
  const page = await openReference(t, "LimiterOptions");
  const rows = await page.locator(".rp-doc tbody tr").allInnerTexts();

  const source = read("packages/tidegate/src/limiter-options.ts");
  // The public options are the fields before the first one that is marked as internal.
  const names = source.slice(0, source.indexOf("@internal")).match(/(?<=^ {2}readonly )\w+\??/gm);
  const listed = rows.map((row) => row.trim().split(/\s/)[0]);
  assert.deepEqual(listed, names);

  const optional = rows.filter((row) => /^\s*\w+\?/.test(row));
  const withoutDefault = optional.filter((row) => !/\bdefault\b/i.test(row));
  assert.deepEqual(withoutDefault, []);
});

test("two clicks lead to every telemetry hook", async (t) => {
  const page = await openReference(t, "Telemetry");
  const headings = await page.locator(".rp-doc h3").allInnerTexts();

  const hooks = headings.map((heading) => /\w+/.exec(heading)![0]);
  assert.deepEqual(hooks, ["onDecision", "onThreshold", "onWarning", "onCircuitChange"]);
});

test("the overview of the reference leads to each public entry point", async (t) => {
  const page = await openPage(t, "reference/index.html");

  const { exports } = JSON.parse(read("packages/tidegate/package.json"));
  const names = Object.keys(exports)
    .filter((path) => !/^\.\/(internal|validation|package)/.test(path))
    .map((path) => `tidegate${path.slice(1)}`);

  const listed = await page.locator(".rp-doc table a[href$='/index.html'] code").allInnerTexts();
  assert.deepEqual(listed.sort(), [...names, "tidegate-client", "tidegate-dashboard-agent"].sort());
});

/** Copies what the build of the reference needs, and returns the folder. */
function copySources(): string {
  const copy = temporaryFolder("site");
  const needed = /^(packages\/[^/]+\/(src\/|package)|scripts\/|site\/|tsconfig|package)/;
  for (const file of allFiles().filter((path) => needed.test(path)))
    cpSync(ROOT + file, join(copy, file));
  for (const folder of ["node_modules", "site/node_modules"])
    symlinkSync(ROOT + folder, join(copy, folder));
  return copy;
}

test("a missing docstring, export or example fails the reference", () => {
  const copy = copySources();
  const faultyExports = `interface Hidden {}
    /** Options. */ export interface NewOptions { bare: Hidden }
    /** A function. */ export function added() {}`;
  appendFileSync(join(copy, "packages/tidegate/src/index.ts"), faultyExports);

  const program = '(await import("./site/reference.mjs")).writeReference("pages")';
  const { status, stdout, stderr } = spawnSync(process.execPath, ["-e", program], {
    cwd: copy,
    encoding: "utf8",
  });

  assert.notEqual(status, 0);
  assert.match(stdout + stderr, /added has no example/);
  assert.match(stdout + stderr, /NewOptions\.bare has no docstring/);
  assert.match(stdout + stderr, /Hidden, defined in .* but not included/);
});

const PHONE_WIDTH = 400;

for (const path of [
  "index.html",
  "start/http.html",
  "reference/tidegate/interfaces/LimiterOptions.html",
]) {
  test(`${path} does not widen the page of a phone`, async (t) => {
    const page = await openPage(t, path, PHONE_WIDTH);
    assert.ok((await page.locator("html").evaluate((html) => html.scrollWidth)) <= PHONE_WIDTH);
  });
}
