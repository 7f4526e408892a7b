// `tidegate usage` against running nodes.

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { api as applicationPolicy, startDashboard } from "../../node/dashboard-support.ts";
import { api, DAY_MS, FINAL_AFTER_MS, month, runUsage, startInJanuary } from "./usage-support.ts";

beforeAll(extendTimeouts);

const HEADER = "key,plan,name,unit,used,limit,granted,periodStart,periodEnd";
const CLOSED_HEADER = `${HEADER},closedBy,unknown`;
const JANUARY = "2040-01-01T00:00:00.000Z,2040-02-01T00:00:00.000Z";
const BEFORE_START =
  "before 2040-01-20T00:00:00.000Z, the store may have been empty, or used by a version that recorded no losses";

test("by default, it lists each key that has a count, with or without an override", async (t) => {
  const node = await startInJanuary(t);
  for (const key of ["=1+1", "trial-1", "eve"]) await node.check(key);
  await node.check("ada", 700);
  await node.check("bob", 30);
  await node.override({ key: "ada", blocked: true });
  await node.override({ key: "bob", plan: "pro" });
  await node.override({ key: "eve", unlimited: true });

  const { code, stdout, stderr } = await runUsage(node.service, "api");
  assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
  assert.deepEqual(stdout.split("\n"), [
    HEADER,
    `"'=1+1",pro,month,,1,1000,0,${JANUARY}`,
    `ada,pro,month,,700,1000,0,${JANUARY}`,
    `bob,pro,month,,30,1000,0,${JANUARY}`,
    "eve,,,,,unlimited,,,",
    `trial-1,pro,month,,1,1000,0,${JANUARY}`,
    "",
  ]);

  const again = await runUsage(node.service, "api", stdout);
  assert.equal(again.stdout, stdout, "its output can be its list of keys");
});

test("a blocked key keeps its plan, its own limit and its grant", async (t) => {
  const overrides = [
    ...api.overrides!,
    { key: "org:1", plan: "pro" },
    { key: "eve", blocked: true },
  ];
  const node = await startNode(t, { policies: { api: { ...api, overrides } } });
  await node.check("ada", 700);
  await node.call("POST", "/policies/api/grants", { key: "ada", units: 500 });
  await node.override({ key: "bob", limits: [month(7)] });
  await node.override({ key: "eve", plan: "pro" });
  for (const key of ["ada", "bob", "org:*", "trial-1"]) await node.override({ key, blocked: true });

  const { stdout } = await runUsage(node.service, "api", "ada\nbob\neve\norg:1\norg:2\ntrial-1");
  assert.deepEqual(stdout.match(/^.*(?=,2.*Z,)/gm), [
    "ada,pro,month,,700,1500,500",
    "bob,,month,,0,7,0",
    "eve,pro,month,,0,1000,0",
    "org:1,pro,month,,0,1000,0",
    "org:2,,month,,0,100,0",
    "trial-1,pro,month,,0,1000,0",
  ]);
  assert.equal((await node.check("ada")).limitName, "blocked");
});

test("--previous has every key's period with its own plan, limit and grants", async (t) => {
  const node = await startInJanuary(t);
  await node.check("ada", 700);
  await node.check("bob", 30);
  await node.check("cy", 90);
  node.clock.advanceMs(DAY_MS);
  await node.call("POST", "/policies/api/reset", { key: "cy" });
  await node.check("cy", 5);

  node.clock.advanceMs(20 * DAY_MS);
  await node.override({ key: "bob", plan: "pro" });
  await node.override({ key: "cy", unlimited: true });
  await node.check("bob", 5);
  await node.check("new");

  const { stdout } = await runUsage(node.service, "api --previous");
  assert.deepEqual(stdout.split("\n"), [
    CLOSED_HEADER,
    `ada,pro,month,,700,1000,0,${JANUARY},,`,
    `bob,,month,,30,100,0,${JANUARY},,`,
    "cy,,month,,90,100,0,2040-01-01T00:00:00.000Z,2040-01-21T00:00:00.000Z,reset,",
    "cy,,month,,5,100,0,2040-01-21T00:00:00.000Z,2040-02-01T00:00:00.000Z,,",
    "",
  ]);

  const [from, to] = JANUARY.split(",");
  const row = { key: "bob", name: "month", limit: 100, used: 30, granted: 0 };
  assert.deepEqual(
    JSON.parse((await runUsage(node.service, "api --previous --json", "bob")).stdout),
    {
      policy: "api",
      from,
      to,
      losses: [{ kind: "before", detail: BEFORE_START, to: "2040-01-20T00:00:00.000Z" }],
      rows: [{ ...row, periodStart: from, periodEnd: to }],
    },
  );
});

test("each period is in the export of the range in which it ended, and in no other", async (t) => {
  const plans = { ...api.plans, yearly: [month(12_000, { per: "year", startsOn: "02-10" })] };
  const node = await startInJanuary(t, { ...api, plans });
  const check = (key: string, plan: string, cost: number) =>
    node.http("POST", "/v1/check", { policy: "api", key, plan, cost });
  await check("eve", "berlin", 7);
  await check("yves", "yearly", 800);
  await node.check("ada", 700);
  node.clock.advanceMs(73 * DAY_MS);

  const exported = async (from: string, to: string) => {
    const { stdout } = await runUsage(node.service, `api --from ${from} --to ${to}`);
    return stdout.match(/^\w+,\w+,month,,\d+/gm) ?? [];
  };
  assert.deepEqual(await exported("2040-01-01", "2040-02-01"), ["ada,pro,month,,700"]);
  assert.deepEqual(await exported("2040-02-01", "2040-03-01"), [
    "eve,berlin,month,,7",
    "yves,yearly,month,,800",
  ]);
  assert.deepEqual(await exported("2040-03-01", "2040-04-01T00:00:00Z"), []);
});

test("--previous has all of a year, or fails", async (t) => {
  const node = await startInJanuary(t, { limits: [month(9_000, { per: "year" })] });
  await node.check("ada", 900);
  node.clock.advanceMs(DAY_MS);
  await node.call("POST", "/policies/api/reset", { key: "ada" });
  await node.check("ada", 50);

  node.clock.advanceMs(350 * DAY_MS);
  const { stdout } = await runUsage(node.service, "api --previous");
  assert.deepEqual(stdout.match(/^ada,,month,,\d+/gm), ["ada,,month,,900", "ada,,month,,50"]);
  node.clock.advanceMs(100 * DAY_MS);
  assert.match((await runUsage(node.service, "api --previous")).stderr, /are incomplete/);
});

test("a date is midnight in the policy's time zone", async (t) => {
  const node = await startInJanuary(t, { limits: [month(9, { timeZone: "America/New_York" })] });
  await node.check("ada", 7);
  node.clock.advanceMs(20 * DAY_MS);
  const { stdout } = await runUsage(node.service, "api --from 2040-01-01 --to 2040-02-01");
  assert.match(stdout, /^ada,,month,,7,9,0,2040-01-01T05:00:00.000Z,2040-02-01T05:00:00.000Z,,$/m);
});

test("the export of a month leaves out days, of which only the last are kept", async (t) => {
  const day = month(9, { name: "day", per: "day", keepPrevious: true });
  const node = await startInJanuary(t, { limits: [day, month(100)] });
  node.clock.advanceMs(11 * DAY_MS);
  await node.check("ada", 7);
  node.clock.advanceMs(DAY_MS + FINAL_AFTER_MS);

  const ofMonth = await runUsage(node.service, "api --previous");
  assert.equal(ofMonth.stdout, `${CLOSED_HEADER}\nada,,month,,7,100,0,${JANUARY},,\n`);
  assert.match(ofMonth.stderr, /^warning: day is left out/);
  const ofDay = await runUsage(node.service, "api --from 2040-01-31 --to 2040-02-01");
  assert.match(ofDay.stdout, /^ada,,day,,7,9,/m);
});

test("a range that is invalid, unfinished or no longer kept is rejected", async (t) => {
  const { service } = await startInJanuary(t, { limits: [month(9, { per: "day" })] });
  const cases: [string, RegExp][] = [
    ["--previous", /api has no previous period/],
    ["--from 2040-01-01", /both `from` and `to`/],
    ["--previous --to 2040-01-01", /either `previous`/],
    ["--from 2040-01-02 --to 2040-01-01", /must be before/],
    ["--from 2039-11-31 --to 2040-01-01", /from must be a time/],
    ["--from 2040-01-01 --to 2040-02-01", /has not ended yet/],
    ["--from 2039-10-01 --to 2039-11-01", /keeps closed periods for 93 days/],
  ];
  for (const [options, message] of cases) {
    const outcome = await runUsage(service, `api ${options}`);
    assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
    assert.match(outcome.stderr, message);
  }
});

test("it fails if Redis does not let it list the keys", { skip: withoutRedis }, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const node = await startNode(t, { policies: { api }, store: redis.url });
  await node.check("ada", 7);
  await redis.client.call("ACL", "SETUSER", "default", "-scan");

  const outcome = await runUsage(node.service, "api --previous");
  assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
  assert.match(outcome.stderr, /keys of api cannot be listed.*--keys/s);
  assert.equal((await runUsage(node.service, "api --previous", "ada")).code, 0);
});

test("the search for keys may take longer than a connection may otherwise be silent", {
  skip: withoutRedis,
  tags: "release",
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const proxy = await startFaultProxy({ target: redis.port });
  t.onTestFinished(() => proxy.stop());
  const store = `redis://127.0.0.1:${proxy.port}`;
  const node = await startNode(t, { policies: { api: { ...api, timeout: "1s" } }, store });
  await node.check("ada", 7);

  // A hundred pages of a scan take 25 seconds.
  await redis.client.eval("for i = 1, 100000 do redis.call('SET', i, 1) end", 0);
  await proxy.turn({ kind: "delay", ms: 125 });
  const { stdout, stderr } = await runUsage(node.service, "api");
  assert.match(stdout, /^ada,pro,month,,7,/m, stderr);
});

test("the list of keys may be larger than a connection's memory", {
  skip: withoutRedis,
  tags: "release",
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const node = await startNode(t, {
    policies: { api: { ...api, timeout: "1s" } },
    store: redis.url,
  });
  await node.check("ada", 7);

  const [name] = await redis.client.keys("*{api:ada}");
  const copy = "redis.call('COPY', KEYS[1], (KEYS[1]:gsub('ada', ARGV[1] .. i)))";
  await redis.client.eval(`for i = 1, 100000 do ${copy} end`, 1, name!, "x".repeat(190));
  const { keys } = await node.call<{ keys: string[] }>("GET", "/policies/api/keys");
  assert.equal(keys.length, 100_001);
});

test("a file has a key on each line, or a column of keys", async (t) => {
  const { service } = await startInJanuary(t);
  const files = [
    "ada\nbob",
    "\ufeffada  \r\n\r\n bob\r\nada\r\n",
    "ada\rbob\r",
    Buffer.from("\ufeffada\r\nbob\r\n", "utf16le"),
    "Customers in May,\n\nkey,plan\nada ,pro\nkey,plan\nbob,pro\n",
    "sep=;\nkey;name\nada;Ada\nbob;Bob\n",
    'Name;Key\n"Lovelace; Ada";ada\nBob;bob\n',
  ];
  for (const file of files) {
    const { rows } = JSON.parse((await runUsage(service, "api --json", file)).stdout);
    assert.deepEqual(
      rows.map(({ key }: { key: string }) => key),
      ["ada", "bob"],
    );
  }

  const wrongFiles: [string | Buffer, RegExp][] = [
    ["ada,pro\nkey,plan\nbob,pro", /line 1: "ada,pro" is above the header/],
    ["ada,\nkey,plan\nbob,pro", /line 1: "ada," is above the header/],
    ["ada\nNULL", /line 2: key NULL stands for a missing value/],
    ["key|plan\nada|pro", /line 1: the columns are separated by "\|"/],
    ["", /keys.csv has no keys/],
    ["id,plan\nada,pro", /keys.csv, line 1: .* name a column "key"/],
    ["key,plan\nada,pro\n,pro", /line 3: the row has no key/],
    [Buffer.from("ada\nb\xf6b", "latin1"), /line 2: key .* has bytes that are not UTF-8/],
    ["ada\n1.23457E+15", /line 2: key .* a spreadsheet has rounded/],
  ];
  for (const [file, message] of wrongFiles) {
    const outcome = await runUsage(service, "api", file);
    assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
    assert.match(outcome.stderr, message);
  }
});

test("more keys than fit into a request keep their order, with a row for each limit", async (t) => {
  const burst = tokenBucket({ name: "burst", capacity: 10, refill: "1/d" });
  const node = await startInJanuary(t, { limits: [burst, month(100)] });
  const keys = Array.from({ length: 1_100 }, (_, index) => `${index}`.padEnd(index % 400, "x"));
  await node.check(keys[1_099]!, 3);

  const lines = (await runUsage(node.service, "api", keys.join("\n"))).stdout.trim().split("\n");
  assert.deepEqual(
    lines.slice(1).map((line) => line.split(",")[0]),
    keys.flatMap((key) => [key, key]),
  );
  assert.equal(lines.at(-2), `${keys[1_099]},,burst,,3,10,0,,`);
});

test("a credential is read by itself or by its hash, and the default list has only the hash", async (t) => {
  const key = "sk-live-0123456789";
  const { policies, forwardAuth } = await createConfiguration({
    policies: { api: { ...api, overrides: [{ key, plan: "pro" }] } },
    forwardAuth: { gate: { policy: "api", key: "header:x-api-key" } },
  });
  const node = await startNode(t, { policies, forwardAuth });
  await node.check(key, 7);

  const { stdout } = await runUsage(node.service, "api");
  assert.match(stdout, /,pro,month,,7,1000,/);
  assert.doesNotMatch(stdout, /0123456789/);
  assert.match(
    (await runUsage(node.service, "api", key)).stdout,
    /^sk-live-0123456789,pro,month,,7,/m,
  );
});

test("it needs the permission read for its policy", async (t) => {
  const token = "a-token-for-the-billing-system";
  const tokenHash = `sha256:${hash("sha256", token)}`;
  const callers = { billing: { tokenHash, permissions: ["read"], policies: ["api"] } };
  const { access, policies } = await createConfiguration({
    policies: { api, other: api },
    access: { callers },
  });
  const { service } = await startNode(t, { access: access!, policies });

  const environment = { TIDEGATE_TOKEN: token };
  assert.equal((await runUsage(service, "api", "ada", environment)).code, 0);
  assert.match((await runUsage(service, "other", "ada", environment)).stderr, /lacks .* "read"/);
});

test("it reads the counts of all nodes, and prints nothing if it cannot", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const policies = {
    api: { ...api, timeout: "1s" },
    own: { ...api, coordination: "local" as const },
  };
  const first = await startNode(t, { policies, store: redis.url });
  const second = await startNode(t, { policies, store: redis.url });
  await first.check("ada", 7);
  await second.check("ada", 5);
  assert.match((await runUsage(first.service, "api")).stdout, /^ada,pro,month,,12,1000,0,/m);

  await eventually(async () =>
    assert.match((await runUsage(first.service, "own")).stderr, /each node has only its own part/),
  );

  await redis.stop();
  const outcome = await runUsage(first.service, "api");
  assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
  assert.match(outcome.stderr, /store/);
});

test("a dashboard prints no zeros for counts in an application's memory", {
  skip: withoutRedis,
}, async (t) => {
  const { node, startApplication } = await startDashboard(t);
  const own = { limits: applicationPolicy.limits, coordination: "local" as const };
  const limiter = await startApplication({ policies: { api: applicationPolicy, own } });
  await limiter.check({ policy: "api", key: "ada", cost: 2 });

  assert.match((await runUsage(node.service, "api", "ada")).stdout, /^ada,,api,,2,5,0,,$/m);
  assert.match(
    (await runUsage(node.service, "own", "ada")).stderr,
    /in the memory of the application/,
  );
});

test("a key with an invisible end gets a warning with its line", async (t) => {
  const { service } = await startInJanuary(t);
  const { stderr } = await runUsage(service, "api", "ada\nbob\u200b");
  assert.match(stderr, /^warning: keys.csv:2: key .* U\+200B/m);
});
