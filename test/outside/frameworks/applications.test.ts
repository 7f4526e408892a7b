// examples/nextjs and examples/sveltekit in Chromium, and the tabs SvelteKit and Nuxt of docs/start/http.md. All use
// the packed library. Both examples are the same shop, which allows a visitor 3 calls of its API and 2 messages an
// hour, and 1,000 pages in five minutes. The tabs allow 3 requests a minute. Screenshots go to
// node_modules/.cache/screenshots.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { packPackages } from "tidegate-test-support/packed";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { Terminal } from "tidegate-test-support/terminal";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { browser } from "../dashboard/dashboard-browser.ts";
import { NUXT_FILES } from "./projects.ts";

const SLOW = { tags: "release", timeout: 900_000 };
/** No policy has the plan "retired", so each shop must print a warning. */
const ENV =
  "PLAN=retired NEXT_TELEMETRY_DISABLED=1 NUXT_TELEMETRY_DISABLED=1 ORIGIN=http://localhost:3000";
const SHOPS = {
  nextjs: {
    policiesFile: "limiter.js",
    dev: "node_modules/.bin/next dev --hostname localhost",
    start: "node_modules/.bin/next start --hostname localhost",
    deniedForm: "Not sent. Try again later.",
  },
  sveltekit: {
    policiesFile: "src/lib/server/limiter.js",
    dev: "node_modules/.bin/vite dev --port=3000",
    start: "HOST=localhost node build",
    deniedForm: "Too many requests. Try again in",
  },
};

/** Runs an `npm install`, with the packed library in place of the name tidegate. */
async function install(terminal: Terminal, command = "npm install tidegate"): Promise<void> {
  const tarballs = packPackages(terminal.directory, ["tidegate"]);
  await terminal.run(command.replace("tidegate", `--ignore-scripts ${tarballs.get("tidegate")}`));
}

/** Runs a server during `visit`, and then requires that SIGTERM ends it. Returns its output. */
async function serve(
  terminal: Terminal,
  command: string,
  visit: (page: Page) => Promise<void>,
): Promise<string> {
  // The server runs in the background of a shell, which saves its process id and reports its end.
  const output = await terminal.start(
    `${ENV} ${command} & echo $! >pid; wait; echo "has exited"`,
    "3000",
  );
  const baseURL = await terminal.withPorts("http://localhost:3000");
  const page = await browser.newPage({ baseURL, viewport: { width: 800, height: 400 } });
  page.setDefaultTimeout(90_000);

  try {
    await visit(page);
    await page.close();
    await terminal.run("kill -TERM $(cat pid)");
    await eventually(() => assert.match(output(), /has exited/));
    return output();
  } catch (cause) {
    throw new Error(output().slice(-3_000), { cause });
  } finally {
    await page.close();
    await terminal.stop();
  }
}

const see = (page: Page, text: string) => page.locator("h1, p").getByText(text).waitFor();
const click = (page: Page, name: string) => page.getByRole("link", { name, exact: true }).click();
const open = (page: Page, path: string) => page.goto(path, { waitUntil: "networkidle" });
const statusOf = async (page: Page, path: string) => (await page.request.get(path)).status();
const screenshot = (page: Page, name: string) =>
  page.screenshot({ path: join(ROOT, `node_modules/.cache/screenshots/${name}.png`) });

async function sendForm(
  page: Page,
  message: string,
  answer = `Received: ${message}`,
): Promise<void> {
  await page.getByLabel("Message").fill(message);
  await page.getByRole("button", { name: "Send" }).click();
  await see(page, answer);
}

/** Browses, and uses up the limits of the form and of the API. */
async function visitShop(page: Page, name: string): Promise<void> {
  // The page loads its copy of the library first, so the route gets the errors of another copy.
  await open(page, "/usage");
  await see(page, "0 of 3 API calls used");
  for (const id of [1, 7, 12]) {
    await click(page, "Shop");
    await click(page, `Product ${id}`);
    await see(page, `About product ${id}`);
  }

  await click(page, "Shop");
  await sendForm(page, "one");
  await sendForm(page, "two");
  await sendForm(page, "three", "Too many requests. Try again in");
  assert.equal(await page.getByLabel("Message").inputValue(), "three");
  await screenshot(page, `${name}-form`);

  for (const status of [200, 200, 200, 429]) {
    assert.equal(await statusOf(page, "/api/price"), status);
  }
  await click(page, "Usage");
  await see(page, "3 of 3 API calls used");
  await screenshot(page, `${name}-usage`);
  await click(page, "API");
  await see(page, "Too many requests. Try again in");
  await screenshot(page, `${name}-denied`);
}

/** Edits the file of the policies ten times. Each edit raises the API's limit by one, and must keep the count. */
async function raiseLimitWhileRunning(t: TestContext, page: Page, file: string): Promise<void> {
  const source = readFileSync(file, "utf8");
  t.onTestFinished(() => writeFileSync(file, source));

  for (let limit = 4; limit <= 13; limit++) {
    const usage = `${limit - 1} of ${limit} API calls used`;
    await eventually(async () => {
      // Each attempt saves again, because Vite ignores a change within 50 ms of the last one.
      writeFileSync(file, source.replace("hourly(3)", `hourly(${limit})`));
      assert.ok((await (await page.request.get("/usage")).text()).includes(usage), usage);
    });
    for (const status of [200, 429]) assert.equal(await statusOf(page, "/api/price"), status);
  }
}

for (const [name, { policiesFile, dev, start, deniedForm }] of Object.entries(SHOPS)) {
  describe(`examples/${name}`, SLOW, () => {
    const scope = suiteScope();
    let terminal: Terminal;
    let redis: RedisServer;
    let volume: string;
    /** The variables that choose each store. */
    let stores: Record<"memory" | "redis" | "sqlite", string>;

    beforeAll(async () => {
      terminal = new Terminal();
      redis = await startRedis();
      scope.onTestFinished(redis.stop);
      cpSync(join(ROOT, "examples", name), terminal.directory, { recursive: true });
      await install(terminal);
      volume = join(terminal.directory, "volume");
      stores = {
        memory: "",
        redis: `REDIS_URL=${redis.url}`,
        sqlite: `LIMITS_DIRECTORY=${volume}/limits`,
      };
    });

    function testShop(
      mode: "development" | "production",
      store: keyof typeof stores,
      afterVisit?: (page: Page, t: TestContext) => Promise<void>,
    ): void {
      test(`in ${mode}, with ${store}`, async (t) => {
        await redis.client.flushall();
        const command = `${stores[store]} ${mode === "production" ? start : dev}`;

        const output = await serve(terminal, command, async (page) => {
          await visitShop(page, `${name}-${mode}`);
          await afterVisit?.(page, t);
          // The shop keeps to one connection. The other is that of this test.
          if (store === "redis") {
            assert.match(await redis.client.info("clients"), /connected_clients:2\b/);
          }
        });

        assert.match(output, /TIDEGATE_UNKNOWN_PLAN/);
      });
    }

    for (const store of ["memory", "redis"] as const) {
      testShop("development", store, (page, t) =>
        raiseLimitWhileRunning(t, page, join(terminal.directory, policiesFile)),
      );
    }

    describe("after a build", () => {
      beforeAll(async () => {
        // A build must not open the store. A file in place of its directory would make that fail.
        writeFileSync(volume, "");
        await terminal.run(`${ENV} ${stores.sqlite} npm run build`);
        rmSync(volume);
        mkdirSync(`${volume}/limits`, { recursive: true });
      });

      for (const store of ["memory", "redis", "sqlite"] as const) testShop("production", store);

      test("SQLite keeps the counts, and a visitor over the limit of pages can read why", async () => {
        await serve(terminal, `${stores.sqlite} ${start}`, async (page) => {
          // The test before has used up the API, and its server has ended.
          assert.equal(await statusOf(page, "/api/price"), 429);
          await exceedLimitOfPages(page, name, deniedForm);
        });
      });

      if (name === "sveltekit") {
        test("a page that loads from the API is charged once", async () => {
          await serve(terminal, start, assertLoadIsChargedOnce);
        });
      }
    });
  });
}

/** Opens two tabs, and uses up the limit of pages. Both a form and a link must then show the reason. */
async function exceedLimitOfPages(page: Page, name: string, deniedForm: string): Promise<void> {
  await open(page, "/");
  const secondTab = await browser.newPage();
  await open(secondTab, page.url());

  for (let sent = 0; (await statusOf(page, "/")) === 200; sent++) assert.ok(sent < 2_000);

  await sendForm(page, "four", deniedForm);
  await screenshot(page, `${name}-flood-form`);

  await click(secondTab, "Usage");
  await see(secondTab, "Too many requests. Try again in");
  await screenshot(secondTab, `${name}-flood-page`);
  await secondTab.close();
}

async function assertLoadIsChargedOnce(page: Page): Promise<void> {
  assert.match(await (await page.request.get("/catalog")).text(), /List price: 42/);
  assert.equal(await statusOf(page, "/offer"), 200);
  const usage = await page.request.get("/usage");
  assert.match(await usage.text(), /1 of 3 API calls used/);
  // Of the 1,000 pages, /offer and /usage took one each.
  assert.match(usage.headers().ratelimit!, /^"pages";r=998;/);
}

/** Requests a page that fetches from the application's own API. It costs one unit, so the fourth request is denied. */
async function seeDenial(page: Page): Promise<void> {
  // A dev server answers 503 until it is ready.
  await eventually(async () => assert.equal(await statusOf(page, "/offer"), 200));
  for (const left of [1, 0]) {
    const response = await page.request.get("/offer");
    assert.match(await response.text(), /price: 42/);
    assert.match(response.headers().ratelimit!, new RegExp(`^"api";r=${left};`));
  }
  assert.equal((await page.goto("/offer"))?.status(), 429);
  await see(page, "Too many requests. Try again in");
}

test("the tab SvelteKit charges a page once, and lets it prerender", SLOW, () =>
  followPage("docs/start/http.md#SvelteKit", async (terminal, block) => {
    cpSync(join(ROOT, "examples/sveltekit"), terminal.directory, { recursive: true });
    await install(terminal, block("npm install"));
    await terminal.write("src/hooks.server.js", block("import "));
    await terminal.write(
      "src/routes/api/price/+server.js",
      "export const GET = () => Response.json({ price: 42 });",
    );

    await serve(terminal, SHOPS.sveltekit.dev, seeDenial);

    await terminal.run("npm run build");
    await serve(terminal, SHOPS.sveltekit.start, seeDenial);
  }),
);

test("the tab Nuxt charges a page once, and lets it prerender", SLOW, () =>
  followPage("docs/start/http.md#Nuxt", async (terminal, block) => {
    for (const [file, text] of Object.entries(NUXT_FILES)) await terminal.write(file, text);
    await install(terminal, block("npm install"));
    await terminal.write("server/middleware/rate-limit.js", block("import "));

    await serve(terminal, "node_modules/.bin/nuxt dev", async (page) => {
      await seeDenial(page);

      await page.goto("about:blank");
      await terminal.write(
        "server/middleware/rate-limit.js",
        block("import ").replace("limit: 3", "limit: 9"),
      );
      const { ratelimit } = await eventually(async () => {
        const headers = (await page.request.get("/api/price")).headers();
        assert.match(headers["ratelimit-policy"]!, /;q=9;/);
        return headers;
      });
      assert.match(ratelimit!, /;r=8;/, "the edit has restarted the server");
    });

    await terminal.write("server/middleware/rate-limit.js", block("import "));
    await terminal.run(`${ENV} npx nuxt build; grep "price: 42" .output/public/catalog/index.html`);
    await serve(terminal, "HOST=localhost node .output/server/index.mjs", seeDenial);
  }),
);
