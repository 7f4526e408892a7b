// What the admin commands make of a limit that an operator gives only in part, and what they say about it. A new limit
// is "fresh" if it cannot take over the count of the one that it replaces, so that keys start from zero. Unless a test
// deploys another, the policy "api" has the limits "burst" of 10 and "month" of 100. `limits()` returns their sizes for
// the key "ada".

import assert from "node:assert/strict";
import { calendarWindow, tokenBucket } from "tidegate";
import { TOKEN_ENVIRONMENT } from "tidegate-test-support/admin-token";
import { test } from "vitest";
import { run as runCommand } from "../../../src/cli/main.ts";
import { burst, setUp, slidingPer } from "./deployments.ts";

test("override set replaces the limit with its period, and shows it before and after", async (t) => {
  const { deploy, limits, cli } = await setUp(t);
  await deploy({
    limits: [tokenBucket({ capacity: 100, refill: "100/m" }), slidingPer("1h", 2_000)],
  });

  const { stdout } = await cli(
    "override set api ada --reason r --limit token-bucket,capacity=1000,refill=100/m",
  );

  assert.match(
    stdout,
    /api: burst of 1,000, .*still in force: 2,000.*\nIt replaces: burst of 100,/,
  );
  assert.deepEqual(await limits(), [1_000, 2_000]);
});

test("override set keeps the billing day, and both commands accept the name that decisions show", async (t) => {
  const { deploy, limits, cli } = await setUp(t);
  const monthly = calendarWindow({ limit: 1, per: "month", startsOn: 15, timeZone: "Asia/Tokyo" });
  await deploy({
    limits: [burst(10), monthly],
    plans: { pro: [{ ...monthly, timeZone: "Asia/Seoul" }] },
  });

  for (const { key, options, expected } of [
    {
      key: "a",
      options: "per=month --plan pro",
      expected: /api: plan pro with 5 per month from day 15 in Asia.Seoul/,
    },
    { key: "b", options: "per=month", expected: /api: 5 per month from day 15 in UTC/ },
    { key: "c", options: "name=api-month,startsOn=", expected: /api: 5 per month in Asia.Tokyo/ },
    { key: "d", options: "per=month --only", expected: /only 5 per month in UTC/ },
  ] as const) {
    const { stdout, stderr } = await cli(
      `override set api ${key} --reason r --limit calendar-window,limit=5,${options}`,
    );
    assert.match(stdout + stderr, expected);
  }

  await cli("policy set api --reason r --limit calendar-window,name=api-month,limit=3");
  assert.deepEqual(await limits(), [10, 3]);
});

test("explain finds a denied key by a part of it, and does not call its limit ended after a block", async (t) => {
  const { cli, check, override } = await setUp(t);
  const key = "192.0.2.1 ada@example.com";
  // Use up the burst, so that the second request is denied.
  for (const cost of [10, 1]) await check(key, cost);
  await override({ key, blocked: true });

  const { stdout } = await cli("explain ada@example.com");
  assert.match(
    stdout,
    /"192.0.2.1 ada@example.com".*1 request was denied.*No counts for this exact key: api/s,
  );
  assert.doesNotMatch(stdout, /no longer applies/);
});

const WITH_PLANS = {
  limits: [slidingPer("1m", 10)],
  plans: { pro: [slidingPer("1m", 99)], daily: [slidingPer("1d", 99)] },
};

test("with keepCounts, a change that hands out a fresh limit is rejected", async (t) => {
  const { deploy, override, changes } = await setUp(t);
  await deploy(WITH_PLANS);

  await assert.rejects(
    override({ key: "a", plan: "daily", keepCounts: true }),
    /409 This change hands out/,
  );

  assert.deepEqual(await changes(), []);
});

/** These run in order. */
const COMMANDS = [
  // The count carries over if the period stays. The second line for "b" builds on the first.
  { line: "override set api a --plan pro", isFresh: false },
  { line: "override set api b --plan daily", isFresh: true },
  { line: "override set api b --limit sliding-window,limit=500,window=1d", isFresh: false },
  { line: "override set api c --limit sliding-log,limit=50,window=1m", isFresh: false },
  // A fixed window cannot continue a sliding one. "d1" and "d2" already have one, through "d*".
  { line: "override set api d* --limit fixed-window,limit=50,window=1m", isFresh: true },
  { line: "override set api d1 --limit fixed-window,limit=60,window=1m", isFresh: false },
  { line: "override set api d2 --unlimited", isFresh: false },
  // An added limit replaces nothing.
  { line: "override set api e --limit fixed-window,name=more,limit=5,window=1s", isFresh: false },
  // The same holds for the whole policy.
  { line: "policy set api --limit sliding-window,limit=50 --dry-run", isFresh: false },
  { line: "policy set api --limit sliding-window,window=1h --dry-run", isFresh: true },
  { line: "policy set api --limit sliding-window,window=1h", isFresh: true },
];

test("the commands warn of a fresh limit, and not of new numbers or an added limit", async (t) => {
  const { deploy, cli, changes } = await setUp(t);
  await deploy(WITH_PLANS);

  for (const { line, isFresh } of COMMANDS) {
    const { code, stderr } = await cli(`${line} --reason r`);
    assert.equal(code, 0, line);
    assert.equal(stderr.includes("hands out a fresh limit"), isFresh, line);
  }

  assert.equal((await changes()).length, 9, "all lines but the two dry runs");
});

test("in a terminal, a fresh limit is saved only after a yes", async (t) => {
  const { url, changes } = await setUp(t);
  const line = `policy set api --limit calendar-window,name=month,per=day --reason r --url ${url}`;
  const output = { write() {} };
  const context = {
    environment: TOKEN_ENVIRONMENT,
    directory: ".",
    stdout: output,
    stderr: output,
  };

  for (const isYes of [false, true]) {
    const code = await runCommand(line.split(" "), { ...context, confirm: async () => isYes });
    assert.equal(code, isYes ? 0 : 2);
    assert.equal((await changes()).length, isYes ? 1 : 0);
  }
});

test("override set completes a limit from the pattern that applies, and not from a temporary raise", async (t) => {
  const { deploy, limits, cli } = await setUp(t);
  const hourly = tokenBucket({ capacity: 30, refill: "7/h" });
  await deploy({
    limits: [burst(10), slidingPer("1d", 2_000)],
    overrides: [{ key: "a*", only: true, limits: [hourly] }],
  });
  const set = async (options: string) => {
    const { stdout, stderr } = await cli(`override set api ada --reason r --limit ${options}`);
    return stdout + stderr;
  };

  await set("token-bucket,capacity=500,refill=500/h --for 1h");
  const output = await set("token-bucket,capacity=50");

  assert.match(output, /api: burst of 50, refilled at 7\/h/);
  assert.doesNotMatch(output, /the policy has no|fresh|It replaces/);
  assert.deepEqual(await limits(), [500]);

  const { stderr } = await cli("override remove api ada --reason r");
  assert.match(stderr, /several changes:\n.*#2: burst of 500.*\n.*#3: burst of 50,.*\n.*--change/);
  await cli("override remove api ada --reason r --change 2");
  assert.deepEqual(await limits(), [50]);
});
