// Follows the steps for billing, reviews and webhooks, with a real service and real commands.
// @module-tag release

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { test } from "vitest";
import { startReceiver } from "../../../packages/server/test/node/webhook/support.ts";

const month = (limit: number) =>
  `[{ algorithm: calendar-window, name: month, limit: ${limit}, per: month }]`;

const fileWith = (limit: number, customers: string) =>
  `policies: { saas: { limits: ${month(100)}, plans: { pro: ${month(limit)} }, overridesFile: ${customers} } }`;

const customers = (count: number) =>
  `key,plan\n${Array.from({ length: count }, (_, index) => `org:${17 + index},pro\n`).join("")}`;

/** Replaces the times and the addresses, which differ in each run. */
const normalize = (text: string) =>
  text
    .replace(/\d{4}-\d\d-\d\dT[\d:.+-]+Z?/g, "TIME")
    .replace(/[\w.-]+:\d{4,5}\b/g, "ADDRESS")
    .trim();

test("the usage is exported, and a file is compared and then recorded", () =>
  followPage("docs/admin.md", async (terminal, block) => {
    await terminal.write("all.csv", customers(500));
    await terminal.write("customers.csv", customers(2));
    await terminal.write("live.yaml", fileWith(1_000, "all.csv"));
    await terminal.write("tidegate.yaml", fileWith(2_000, "customers.csv"));
    await terminal.start("tidegate serve --config live.yaml");
    await eventually(() => terminal.run("tidegate ready"));

    await terminal.run("tidegate grant saas org:17 500 --reason top-up");
    await terminal.run("tidegate check saas org:17 --cost 1200");
    assert.match(await terminal.run(block("tidegate usage saas")), /^key,.*,closedBy,unknown\s*$/);
    const exported = await terminal.run("grep -E '^(key|org:17),' usage.csv");
    assert.equal(normalize(exported), normalize(block("key,plan,name")));

    const diff = await terminal.run(`${block("config diff").trim()} || test $? = 1`);
    assert.equal(normalize(diff), normalize(block("would change")));

    await terminal.run("cp tidegate.yaml live.yaml");
    const expected = normalize(block("reload saas")).replace("tidegate.yaml", "live.yaml");
    await eventually(async () => {
      const changes = await terminal.run("tidegate changes --search reloaded");
      assert.equal(normalize(changes), expected);
    });
  }));

test("a threshold arrives as a webhook", (t) =>
  followPage("docs/monitoring.md", async (terminal, block) => {
    const { url, received } = await startReceiver(t);
    await terminal.write("tidegate.yaml", block("thresholds:"));
    await terminal.start(block("TIDEGATE_WEBHOOK_URL").replace(/https:\S+/, url));
    await eventually(() => terminal.run("tidegate ready"));

    await terminal.run("tidegate check api org:17 --cost 800");
    await eventually(() => assert.equal(received.length, 1));
    const expected = JSON.parse(normalize(block("threshold.reached")));
    assert.deepEqual(JSON.parse(normalize(received[0]!.body)), expected);
  }));
