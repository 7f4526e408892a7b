// An operator sees what a key has, and changes only that. Two nodes serve the dashboard in turn, and the older one is
// replaced by a new process after each step. A limit of 0 stands for a blocked key.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { eventually } from "tidegate-test-support/eventually";
import { startGossipPair } from "tidegate-test-support/gossip-pair";
import { startRedis } from "tidegate-test-support/redis-server";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import { adminOf, bucket } from "../../../packages/server/test/frontends/admin/support.ts";
import {
  assertUsable,
  check,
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

const SLOW = { tags: "release", timeout: 600_000 };
const API = { timeout: "1s", limits: bucket(5), plans: { pro: bucket(40) } };
const named = (name: string, capacity: number) => ({ ...bucket(capacity)[0], name });
const toYaml = (api: object) => `policies: ${JSON.stringify({ api })}`;
const keyPage = (key: string) => `key?${new URLSearchParams({ policy: "api", key })}`;

async function startPair(t: TestContext, api: object = API) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  let policies = toYaml(api);
  const start = () => startNode(t, `${policies}\nstore: ${redis.url}\n`);
  const nodes = await Promise.all([start(), start()]);

  async function restart() {
    await nodes.shift()!.drain();
    nodes.push(await start());
  }

  return {
    admin: () => adminOf(nodes[1].adminPort),
    /** Runs one step in the dashboard, and restarts the other node. */
    async step(path: string, act: (page: Page) => Promise<void>) {
      const page = await openDashboard(t, nodes[1], path);
      await act(page);
      await page.close();
      await restart();
    },
    async deploy(yaml: string) {
      policies = yaml;
      await restart();
      await restart();
    },
    expect: (expected: Record<string, number | number[]>) => expectLimits(nodes, expected),
  };
}

function expectLimits(nodes: TidegateProcess[], expected: Record<string, number | number[]>) {
  return eventually(async () => {
    for (const node of nodes) {
      for (const [key, wanted] of Object.entries(expected)) {
        const actual = Array.isArray(wanted)
          ? (await adminOf(node.adminPort).explain({ policy: "api", key })).limits.map(
              ({ limit }) => limit,
            )
          : (await check(node, key, 0)).limit;
        assert.deepEqual({ key, limits: actual }, { key, limits: wanted });
      }
    }
  });
}

async function fillLimits(page: Page, capacity: number, end?: string) {
  await press(page, "Edit settings");
  await page.getByLabel("Capacity").first().fill(`${capacity}`);
  if (end !== undefined) await limitLine(page).getByLabel("Ends after").fill(end);
}

const dialog = (page: Page) => page.getByRole("dialog");
const limitLine = (page: Page) =>
  dialog(page)
    .locator("tr", { has: page.getByLabel("Capacity") })
    .first();

test(
  "a temporary raise is set, corrected and removed without the standing one",
  SLOW,
  async (t) => {
    const { admin, step, expect } = await startPair(t);
    await admin().override({ key: "ada", limits: bucket(20) });

    await step(keyPage("ada"), async (page) => {
      await fillLimits(page, 500, "1 hour");
      await see(dialog(page), /^burst of 500.* then burst of 20/);
      await save(page);
    });
    await expect({ ada: 500 });

    await step(keyPage("ada"), async (page) => {
      await fillLimits(page, 50, "5s");
      await see(dialog(page), /^burst of 50,.* then burst of 20/);
      await save(page);
    });
    await expect({ ada: 20 });

    // The raise ends, or a colleague removes it, while a form is open.
    for (const [button, fate] of [
      ["Remove", "ends"],
      ["Remove", "is removed"],
      ["Edit settings", "ends"],
    ] as const) {
      await step(keyPage("ada"), async (page) => {
        // The raise must last until the form is open, which takes many seconds on a busy machine.
        const raise = { key: "ada", limits: bucket(60), for: fate === "ends" ? "30s" : "1h" };
        const { id } = await admin().override(raise);
        await page.reload();
        await see(page, /^burst of 60/);
        await press(page, button);
        if (button !== "Remove") await limitLine(page).getByLabel("Ends after").fill("2 hours");
        if (fate === "is removed") {
          await see(dialog(page), /^burst of 20/);
          await admin().call("DELETE", "/policies/api/overrides", { key: "ada", change: id });
        }
        await expect({ ada: 20 });
        await submit(page);
        await see(dialog(page), /was changed by local .* has no temporary limit/);
      });
      await expect({ ada: 20 });
    }
  },
);

test("the downloaded file has a key's block, limits, plan and billing day", SLOW, async (t) => {
  const api = {
    ...API,
    limits: [named("x", 1), named("y", 2)],
    plans: { pro: [named("x", 10), named("y", 20)] },
  };
  const { admin, step, deploy, expect } = await startPair(t, api);
  await admin().batch({
    set: [{ key: "ada", plan: "pro", limits: [named("x", 50)], billingDay: 15 }],
  });

  await step(keyPage("ada"), async (page) => {
    await press(page, "Block");
    await page.getByLabel("Ends after").fill("never");
    await screenshot(page, "operator-block");
    await save(page);
  });

  let yaml = "";
  await step("", async (page) => {
    const download = page.waitForEvent("download");
    await press(page, "Download as YAML");
    yaml = readFileSync(await (await download).path(), "utf8");
  });
  await deploy(yaml);
  await expect({ ada: 0 });

  await step(keyPage("ada"), async (page) => {
    await press(page, "Unblock");
    await save(page);
    await see(page, /delete blocked: true from the entry for "ada"/);
    await screenshot(page, "operator-exported");
  });
  await expect({ ada: [50, 20] });

  // From here on, only the file has the key's limits, plan and billing day.
  await admin().batch({ remove: ["ada"] });
  await expect({ ada: [50, 20] });
  const { allowed, plan, billingDay, layers } = await admin().explain({
    policy: "api",
    key: "ada",
  });
  assert.deepEqual([allowed, plan, billingDay], [true, "pro", 15]);
  assert.deepEqual(
    layers?.map(({ origin }) => origin !== undefined),
    [true, false, false, false, false],
  );

  // The unblock can be removed, and repeated for a block that only the file has.
  await step(keyPage("ada"), async (page) => {
    await press(setting(page, "Block", "page"), "Remove");
    await save(page);
  });
  await expect({ ada: 0 });
  await step(keyPage("ada"), async (page) => {
    await press(page, "Unblock");
    await save(page);
  });
  await expect({ ada: [50, 20] });
});

test("the blocks of the file stay, and reach the keys with a plan", SLOW, async (t) => {
  const overrides = [
    { key: "mallory", blocked: true },
    { key: "org7:*", blocked: true },
  ];
  const { admin, step, expect } = await startPair(t, { ...API, overrides });

  await step(keyPage("mallory"), async (page) => {
    await fillLimits(page, 2);
    await see(setting(page, "Block"), /^blocked$/);
    await save(page);
    await see(page, /the key stays blocked by the file/);
  });
  await step(keyPage("org7:ada"), async (page) => {
    await press(page, "Edit settings");
    await page.getByLabel("Plan").selectOption("pro");
    await see(setting(page, "Block"), /^blocked$/);
    await save(page);
    await see(page, /the key stays blocked as "org7:\*"/);
  });
  await admin().batch({ set: [{ key: "org8:ada", plan: "pro" }] });

  await expect({ mallory: 0, "org7:ada": 0, "org8:ada": 40 });
});

test(
  "a raise under a pattern with only changes that number, and a plan can be removed",
  SLOW,
  async (t) => {
    const { admin, step, expect } = await startPair(t, {
      ...API,
      limits: [named("x", 1), named("y", 2)],
      plans: { pro: [named("x", 10), named("y", 20)] },
      overrides: [{ key: "vip-*", only: true, limits: [named("x", 30), named("z", 40)] }],
    });

    await step(keyPage("vip-1"), async (page) => {
      await fillLimits(page, 50, "never");
      await save(page);
    });
    await expect({ "vip-1": [50, 40] });

    await admin().override({ key: "vip-1", plan: "pro" });
    await admin().batch({ set: [{ key: "ada", plan: "pro", limits: [named("x", 60)] }] });
    await expect({ "vip-1": [50, 20], ada: [60, 20] });

    await step(keyPage("ada"), async (page) => {
      await press(setting(page, "Plan", "page"), "Remove");
      await save(page);
    });
    await expect({ ada: [60, 2] });
  },
);

test("a form asks before a raise loses its limit", SLOW, async (t) => {
  const perMinute = { algorithm: "fixed-window", limit: 5, window: "1m" };
  const { admin, step, expect } = await startPair(t, { timeout: "1s", limits: [perMinute] });
  await admin().override({ key: "ada", limits: [{ ...perMinute, limit: 50 }] });

  await step("policy?name=api", async (page) => {
    await press(page, "Edit limits");
    await page.getByLabel("Window", { exact: true }).fill("1h");
    await submit(page);
    await page.getByLabel("Save anyway").check();
    await save(page);
  });
  await expect({ ada: [50] });

  await step("policy?name=api", async (page) => {
    await press(page, "Edit limits");
    await press(page, "Add a limit");
    await page.getByLabel("Limit", { exact: true }).last().fill("1000");
    await page.getByLabel("Window", { exact: true }).last().fill("1d");
    await submit(page);
    await see(dialog(page), /overrides such as that for "ada" lose the limit that they replace/);
  });
  await expect({ ada: [50] });
});

test("the plan of the user a* and the ban of the user * reach nobody else", SLOW, async (t) => {
  const { admin, step, expect } = await startPair(t);
  await admin().batch({ set: [{ key: "a*", plan: "pro" }] });

  await step(keyPage("*"), async (page) => {
    await press(page, "Block");
    await page.getByLabel("Only the key with exactly this name").check();
    await screenshot(page, "operator-exact");
    await assertUsable(page);
    await save(page);
  });
  await expect({ "a*": 40, "*": 0, ada: 5 });

  await step("policy?name=api", async (page) => {
    await see(page, "only this key");
    await screenshot(page, "operator-exact-list");
    await visit(page, keyPage("*"));
    await press(page, "Unblock");
    await save(page);
  });
  await expect({ "a*": 40, "*": 5, ada: 5 });
});

test("a block and a lower limit from two sides of a partition both apply", SLOW, async (t) => {
  const { nodes, cut, heal, restart } = await startGossipPair(t, toYaml({ limits: bucket(5) }));
  async function step(index: number, act: (page: Page) => Promise<void>) {
    const page = await openDashboard(t, nodes[index]!, keyPage("ada"));
    await act(page);
    await save(page);
    await page.close();
  }

  await cut();
  await eventually(async () => {
    for (const { httpPort } of nodes) {
      const readiness = await (await fetch(`http://127.0.0.1:${httpPort}/readyz`)).json();
      assert.partialDeepStrictEqual(readiness, { gossip: { reachable: 1 } });
    }
  });
  await step(0, (page) => press(page, "Block"));
  await step(1, (page) => fillLimits(page, 2));
  await expectLimits([nodes[1]!], { ada: 2 });

  await heal();
  await expectLimits(nodes, { ada: 0 });
  await eventually(async () => {
    const { layers } = await adminOf(nodes[0]!.adminPort).explain({ policy: "api", key: "ada" });
    assert.equal(layers?.length, 2);
  });
  await restart(1);
  await expectLimits(nodes, { ada: 0 });

  await step(1, (page) => press(page, "Unblock"));
  await expectLimits(nodes, { ada: 2 });
});
