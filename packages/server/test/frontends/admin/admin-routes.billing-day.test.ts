// A key's billing day is a target of its own in the log, so neither a plan nor a block erases it, nor it them.

import assert from "node:assert/strict";
import { calendarWindow, type PolicyOptions } from "tidegate";
import { type TestContext, test } from "vitest";
import type { UsageReport } from "../../../src/node/reports/usage-resources.ts";
import { runHere } from "../../cli/support.ts";
import { startNode } from "./support.ts";

const month = (limit: number) => [calendarWindow({ name: "month", limit, per: "month" })];
const api = { limits: month(10), plans: { pro: month(1_000), team: month(5_000) } };

async function start(t: TestContext, policy: PolicyOptions = api) {
  const node = await startNode(t, { policies: { api: policy } });
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  const run = async (line: string) => {
    const { code, stdout, stderr } = await runHere([...line.split(" "), "--url", url]);
    assert.equal(code, 0, stderr);
    return stdout;
  };

  /** Returns the limit of "ada", and the day on which her period ends. */
  async function read(): Promise<string> {
    const { rows } = await node.call<UsageReport>("POST", "/policies/api/usage", {
      keys: ["ada"],
      reason: undefined,
    });
    return `${rows[0]!.limit} from ${Number(rows[0]!.periodEnd!.slice(8, 10))}`;
  }
  return { node, run, sync: node.batch, read };
}

test("a day, a plan and a block are set and removed on their own", async (t) => {
  const { run, read } = await start(t);
  assert.match(await run("override set api ada --billing-day 15 --reason test"), /billing day 15/);
  assert.equal(await read(), "10 from 15");
  await run("override set api ada --plan pro --reason test");
  assert.equal(await read(), "1000 from 15");
  assert.match(await run("explain api ada"), /Billing day +15, change #1.*\n.*from day 15/);

  await run("block api ada --reason test");
  assert.equal(await read(), "1000 from 15");
  await run("unblock api ada --reason test");
  assert.match(await run("override list api"), /"ada": plan pro, billing day 15/);

  await run("override remove api ada --billing-day --reason test");
  assert.equal(await read(), "1000 from 1");
  await run("undo 5 --reason test");
  await run("override remove api ada --plan --reason test");
  assert.equal(await read(), "10 from 15");
});

test("one request may set both, as one change", async (t) => {
  const { run, read } = await start(t);
  await run("override set api ada --plan pro --billing-day 03-20 --reason test");
  assert.equal(await read(), "1000 from 20");
  await run("undo 1 --reason test");
  assert.equal(await read(), "10 from 1");
});

test("a sync keeps the day unless it has one, and a removal ends both", async (t) => {
  const { sync, read } = await start(t);
  const item = { key: "ada", plan: "pro", billingDay: 15 };
  assert.equal((await sync({ set: [item] })).changed, 1);
  assert.equal((await sync({ set: [{ ...item, billingDay: "15" }] })).changed, 0);

  await sync({ set: [{ key: "ada", plan: "team" }] });
  assert.equal(await read(), "5000 from 15");
  await sync({ set: [{ key: "ada", billingDay: 20 }] });
  assert.equal(await read(), "5000 from 20");
  await sync({ set: [{ key: "ada", limits: month(7) }] });
  assert.equal(await read(), "7 from 20");
  await sync({ remove: ["ada"] });
  assert.equal(await read(), "10 from 1");
});

test("a change replaces only its part of the file's entry", async (t) => {
  const overrides = [{ key: "ada", plan: "pro", billingDay: 15 }];
  const { sync, read, run } = await start(t, { ...api, overrides });
  assert.equal((await sync({ set: overrides })).changed, 0);

  await sync({ set: [{ key: "ada", plan: "team" }] });
  assert.equal(await read(), "5000 from 15");
  await sync({ set: [{ key: "ada", plan: "pro", billingDay: 20 }] });
  await run("override remove api ada --plan --reason test");
  assert.equal(await read(), "1000 from 20");
});

test("a grant ends on the key's day", async (t) => {
  const { node, sync, read } = await start(t);
  await sync({ set: [{ key: "ada", billingDay: 15 }] });
  const { after } = await node.call("POST", "/policies/api/grants", { key: "ada", units: 5 });
  assert.match((after as { periodEnd: string }).periodEnd, /-15T00:00/);
  assert.equal(await read(), "15 from 15");
});

test("the export of the customers has their days", async (t) => {
  const { sync, node } = await start(t);
  const set = [
    { key: "ada", plan: "pro", billingDay: 15 },
    { key: "bob", billingDay: "03-20" },
    { key: "cy", plan: "pro" },
  ];
  await sync({ set });
  const csv = await node.call<string>("GET", "/policies/api/overrides?format=csv");
  assert.equal(csv, "key,plan,until,billingDay\nada,pro,,15\nbob,,,03-20\ncy,pro,,\n");
});
