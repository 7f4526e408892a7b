// The page of a key shows the plan and the grants of the key's last check. Two processes of an application send the
// checks, and are restarted between the steps, so the page can have its numbers only from Redis.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import {
  type CheckRequest,
  calendarWindow,
  type Decision,
  type Grant,
  manualClock,
} from "tidegate";
import { startRedis } from "tidegate-test-support/redis-server";
import { startDashboard } from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import { startNode } from "../../../packages/server/test/frontends/admin/support.ts";
import { assertUsable, card, openDashboard, screenshot, see, visit } from "./dashboard-browser.ts";

const APPLICATION = `${import.meta.dirname}/plans-application.ts`;

async function startProcess(t: TestContext, url: string) {
  const child = fork(APPLICATION, [url], { execArgv: ["--conditions=@tidegate/source"] });
  t.onTestFinished(() => void child.kill());
  await once(child, "message");

  async function ask<Answer>(message: object): Promise<Answer> {
    child.send(message);
    return (await once(child, "message"))[0];
  }
  return {
    check: (request: CheckRequest) => ask<Decision>({ request }),
    topUp: (request: CheckRequest, units: number) => ask<Grant>({ request, units }),
    async stop() {
      child.disconnect();
      await once(child, "exit");
    },
  };
}

test("the page of a key has the plan, the top-up and all used units of its last check", async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const node = await startDashboard(`store: ${redis.url}\n`, []);
  t.onTestFinished(() => node.stop());
  const page = await openDashboard(t, node);

  const startBoth = () => Promise.all([startProcess(t, redis.url), startProcess(t, redis.url)]);
  let [first, second] = await startBoth();
  async function restart() {
    await Promise.all([first.stop(), second.stop()]);
    [first, second] = await startBoth();
  }
  async function expectPage(key: string, ...texts: (string | RegExp)[]) {
    await visit(page, `key?policy=api&key=${key}`);
    for (const text of texts) await see(page, text);
    await screenshot(page, `plans-${key}`);
  }

  const ada = { key: "ada", plan: "small" };
  const grants = [await first.topUp(ada, 500)];
  assert.equal((await second.check({ ...ada, grants, cost: 120 })).allowed, true);
  await first.check({ key: "bob", plan: "pro", cost: 65 });
  await second.check({ key: "eve", plan: "pro", cost: 12 });
  await expectPage("bob", "65 of 100 used", "plan pro");

  await restart();
  await expectPage("ada", "120 of 520 used", /and 500 granted/, /^Allowed/);

  assert.equal((await second.check({ key: "bob", plan: "small" })).allowed, false);
  assert.equal((await first.check({ key: "eve" })).allowed, false);
  await restart();
  await expectPage("bob", "65 of 20 used", "plan small", /^Over its limit as of its last request/);
  await expectPage("eve", "12 of 5 used");
  await expectPage("new", "0 of 5 used", "assuming no plan");
});

test("the page of a key has its billing day and its closed periods", async (t) => {
  const month = (limit: number) => [calendarWindow({ name: "month", limit, per: "month" })];
  const policies = { api: { limits: month(100), plans: { pro: month(1_000) } } };
  const clock = manualClock(Date.UTC(2040, 0, 20));
  const node = await startNode(t, { policies }, { clock });
  const passDays = (days: number) => clock.advanceMs(days * 86_400_000);

  await node.override({ key: "ada", plan: "pro" });
  await node.check("ada", 700);
  passDays(15);
  await node.check("ada", 900);
  await node.call("POST", "/policies/api/reset", { key: "ada" });
  await node.check("ada", 50);
  passDays(5);
  await node.override({ key: "ada", billingDay: 15 });
  await node.check("ada", 7);

  const adminPort = node.service.addresses.admin.port;
  const page = await openDashboard(t, { adminPort }, "key?policy=api&key=ada");
  await see(page, "plan pro · billing day 15");
  const rows = await card(page, "Closed periods").getByRole("listitem").allInnerTexts();
  assert.equal(rows.length, 3);
  assert.match(rows[0]!, /^4 Feb 2040.* to 9 Feb 2040.*50 of 1,000 used.*move of the billing day/s);
  assert.match(rows[1]!, /^1 Feb 2040.* to 4 Feb 2040.*900 of 1,000 used.*closed by a reset/s);
  assert.match(rows[2]!, /^1 Jan 2040.* to 1 Feb 2040.*700 of 1,000 used.*plan pro/s);
  await assertUsable(page);
  await screenshot(page, "plans-closed-periods");
});
