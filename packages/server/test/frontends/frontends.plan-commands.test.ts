// Plans on the command line. A plan is another set of limits for a policy.
// The policy "api" allows 2 calls and 100 tokens. Its plan free allows 3 and 200, and its plan pro 10 and 1,000.

import assert from "node:assert/strict";
import { test } from "vitest";
import { runHere } from "../cli/support.ts";
import { ACCESS, serve } from "./plans-support.ts";

const SET_PRO_FOR_A = "override set api a --plan pro --reason r";
const CALLS_50_PER_HOUR = "--limit fixed-window,limit=50,window=1h,name=calls";
const SET_ONLY_CALLS_FOR_C = `override set api c --only ${CALLS_50_PER_HOUR} --reason r`;

test("tidegate check takes a plan and a cost by unit", async (context) => {
  const { service } = await serve(context, { access: ACCESS });
  const url = `http://127.0.0.1:${service.addresses.http.port}`;
  const check = (plan: string) =>
    runHere(["check", "api", "a", "--cost", "tokens=900", "--plan", plan, "--url", url]);

  assert.match((await check("free")).stdout, /900 tokens is above the limit of 200/);
  assert.match((await check("pro")).stdout, /^allowed, 100 of 1,000 remaining/);
});

test("policy list shows the units and the plans", async (context) => {
  const { runAdminCommand } = await serve(context);

  assert.match(
    await runAdminCommand("policy list"),
    /100 per 36500d \(tokens\).*plan free: 3 per.*plan pro: 10 per/s,
  );
});

test("an override chooses a plan, which explain then uses", async (context) => {
  const { runAdminCommand } = await serve(context);

  assert.match(await runAdminCommand(SET_PRO_FOR_A), /"a" in api: plan pro\n/);
  assert.match(
    await runAdminCommand("explain api a --cost tokens=1001"),
    /costs 1,001 tokens.*Plan +pro/s,
  );
});

test("an override with a misspelt plan gets a suggestion", async (context) => {
  const { runAdminCommand } = await serve(context);

  assert.match(
    await runAdminCommand("override set api b --plan por --reason r"),
    /plan must be .*did you mean pro/,
  );
});

test("an override of one limit leaves the other limits of the caller's plan", async (context) => {
  const { runAdminCommand } = await serve(context);

  const summary = await runAdminCommand(`override set api b ${CALLS_50_PER_HOUR} --reason r`);
  const explanation = await runAdminCommand("explain api b --plan free");

  assert.match(summary, /: 50 per 1h \(the other limits stay\)\n/);
  assert.match(
    explanation,
    /calls: 50 of 50 left \(50 per 1h\)\n +tokens: 200 of 200 left \(200 per/,
  );
});

test("an override with --only drops the other limits", async (context) => {
  const { runAdminCommand } = await serve(context);

  const summary = await runAdminCommand(SET_ONLY_CALLS_FOR_C);
  const explanation = await runAdminCommand("explain api c");

  assert.match(summary, /: only 50 per 1h\n/);
  assert.match(
    explanation,
    /calls: 50 of 50 left \(50 per 1h\)\n +Limit "calls".*\n +Limit "tokens" +off/,
  );
});

test("an override may have both a plan and a limit", async (context) => {
  const { runAdminCommand } = await serve(context);

  const summary = await runAdminCommand(
    `override set api d --plan pro ${CALLS_50_PER_HOUR} --reason r`,
  );

  assert.match(summary, /: plan pro with 50 per 1h\n.*\n.*undo 1 --reason "..."\n/);
});

test("policy export has the plans and the overrides", async (context) => {
  const { runAdminCommand } = await serve(context);
  await runAdminCommand(SET_PRO_FOR_A);
  await runAdminCommand(SET_ONLY_CALLS_FOR_C);

  assert.match(
    await runAdminCommand("policy export"),
    /plans:\n +free:.*key: a, plan: pro.*key: c.*only: true/s,
  );
});

test("the plans stay when one new limit replaces both limits of the policy", async (context) => {
  const { runAdminCommand } = await serve(context);
  await runAdminCommand(SET_PRO_FOR_A);
  await runAdminCommand(SET_ONLY_CALLS_FOR_C);

  const summary = await runAdminCommand(
    "policy set api --only --limit fixed-window,limit=1,window=1h --reason r",
  );

  assert.match(summary, /removes 2 per .*; removes .*; adds 1 per 1h/);
  assert.match(await runAdminCommand("policy list"), /1 per 1h.*\n +plan free: 3 per/);
});
