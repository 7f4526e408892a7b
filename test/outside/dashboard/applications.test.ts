// Follows docs/start/dashboard.md with the packed packages and Chromium. An Express and a Next.js application share the
// page's limiter, which joins the dashboard through Redis. Mallory is the attacker. The terminal replaces the page's
// ports by free ones: 3000 is Express, and 8082 the dashboard. Screenshots go to node_modules/.cache/screenshots.

import assert from "node:assert/strict";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { freePort } from "tidegate-test-support/free-port";
import { packPackages } from "tidegate-test-support/packed";
import { startRedis } from "tidegate-test-support/redis-server";
import type { Terminal } from "tidegate-test-support/terminal";
import { type TestContext, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { NEXT_PACKAGES } from "../frameworks/projects.ts";
import { openDashboard, press, save, see, visit } from "./dashboard-browser.ts";

const PACKAGES = ["tidegate", "dashboard-agent", "server"];
const NEXT = "NEXT_TELEMETRY_DISABLED=1 node_modules/.bin/next";

/** What the steps of the story share. */
interface Story {
  readonly t: TestContext;
  readonly terminal: Terminal;
  /** Returns the first block of the page that contains a text. */
  readonly block: (text: string) => string;
  readonly nextPort: number;
}

/** Returns the RateLimit-Policy header and the body of a response, as one text. */
async function ask(port: number, user: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/`, { headers: { "x-user": user } });
  return `${response.headers.get("ratelimit-policy")} ${await response.text()}`;
}

async function screenshot(page: Page, name: string): Promise<void> {
  const path = join(ROOT, `node_modules/.cache/screenshots/joined-${name}.png`);
  await page.screenshot({ fullPage: true, path });
}

async function installAndBuild(terminal: Terminal, block: Story["block"]): Promise<void> {
  const tarballs = packPackages(terminal.directory, PACKAGES);
  const packages = `--ignore-scripts ${[...tarballs.values()].join(" ")} ${NEXT_PACKAGES}`;
  await terminal.run(
    block("npm install").replace("tidegate tidegate-dashboard-agent tidegate-server", packages),
  );
  await terminal.write("limiter.mjs", block("joinDashboard"));
  await terminal.write("server.mjs", block("express()"));
  await terminal.write("app/route.js", block("withRateLimit"));
  await terminal.run(`${NEXT} build`);
}

/** Starts both applications. Returns a function that returns the output of Next.js. */
async function deploy({ terminal, nextPort }: Story, nextCommand: "start" | "dev") {
  await terminal.start("node server.mjs", "3000");
  return terminal.start(`${NEXT} ${nextCommand} --port ${nextPort}`, `${nextPort}`);
}

async function assertBothAnswer({ terminal, nextPort }: Story, user: string, expected: RegExp) {
  for (const port of [terminal.ports["3000"]!, nextPort]) {
    assert.match(await ask(port, user), expected);
  }
}

async function startAndOpenDashboard({ t, terminal, block }: Story, path = ""): Promise<Page> {
  await terminal.start(`TIDEGATE_ADMIN_PORT=8082 ${block("npx tidegate dashboard")}`, "8082");
  return openDashboard(t, { adminPort: terminal.ports["8082"]! }, path);
}

/** The page's requests show on the dashboard, and a block reaches both applications. */
async function blockAttacker(story: Story): Promise<void> {
  const { terminal, block } = story;
  await deploy(story, "start");
  await assertBothAnswer(story, "ada", /Hello/);
  await terminal.run(block("curl"));
  const page = await startAndOpenDashboard(story);
  await see(page, "mallory");
  await screenshot(page, "overview");

  await page.getByRole("link", { name: "mallory" }).first().click();
  await press(page, "Block");
  await save(page, "scraping");
  await eventually(() => assertBothAnswer(story, "mallory", /blocked/));
  await screenshot(page, "blocked");
  await page.close();
}

/** The block outlasts a deployment without the dashboard, and a hot reload of the limiter. */
async function redeployWithoutDashboard(story: Story): Promise<void> {
  const { terminal, block, nextPort } = story;
  await terminal.stop();
  const output = await deploy(story, "dev");
  await assertBothAnswer(story, "mallory", /blocked/);
  await terminal.write(
    "limiter.mjs",
    block("joinDashboard").replace("capacity: 10", "capacity: 20"),
  );
  await eventually(async () => assert.match(await ask(nextPort, "bob"), /q=20/));
  await assertBothAnswer(story, "mallory", /blocked/);
  assert.doesNotMatch(output(), /another limiter/);
}

/** A new dashboard can undo the block. */
async function undoBlock(story: Story): Promise<void> {
  const { terminal, nextPort } = story;
  const page = await startAndOpenDashboard(story, "changes");
  await press(page, "Undo");
  await save(page, "a mistake");
  await eventually(async () => assert.match(await ask(nextPort, "mallory"), /Hello/));
  await eventually(async () =>
    assert.doesNotMatch(await ask(terminal.ports["3000"]!, "mallory"), /blocked/),
  );
  await visit(page, "nodes");
  await see(page, /shop@/);
  await screenshot(page, "nodes");
  await page.close();
}

test(
  "an attacker is blocked on the dashboard, also after a deployment without it",
  { tags: "release", timeout: 900_000 },
  (t) =>
    followPage("docs/start/dashboard.md", async (terminal, block) => {
      const redis = await startRedis();
      t.onTestFinished(redis.stop);
      terminal.ports["6379"] = redis.port;

      await installAndBuild(terminal, block);
      assert.deepEqual(await redis.client.keys("*{admin}*"), [], "a build does not join");

      const story = { t, terminal, block, nextPort: await freePort() };
      await blockAttacker(story);
      await redeployWithoutDashboard(story);
      await undoBlock(story);
    }),
);
