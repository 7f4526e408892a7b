// `tidegate usage` against running nodes.

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { calendarWindow, manualClock, type PolicyOptions, tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import type { Service } from "../../../src/service.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { api as applicationPolicy, startDashboard } from "../../node/dashboard-support.ts";
import { runHere } from "../support.ts";

beforeAll(extendTimeouts);

const HEADER = "key,plan,name,unit,used,limit,granted,periodStart,periodEnd";
const JANUARY = "2040-01-01T00:00:00.000Z,2040-02-01T00:00:00.000Z";
const DAY_MS = 86_400_000;

const month = (limit: number, more = {}) =>
  calendarWindow({ name: "month", limit, per: "month", keepPrevious: true, ...more });

const api: PolicyOptions = {
  limits: [month(100)],
  plans: { pro: [month(1_000)], berlin: [month(50, { startsOn: 15, timeZone: "Europe/Berlin" })] },
  overrides: [
    { key: "ada", plan: "pro" },
    { key: "=1+1", plan: "pro" },
    { key: "staff", unlimited: true },
    { key: "trial-*", plan: "pro" },
  ],
};

/** @param keys the content of a file for --keys. */
function runUsage({ addresses }: Service, line: string, keys?: string | Buffer, environment = {}) {
  const args = ["usage", ...line.split(" "), "--url", `http://127.0.0.1:${addresses.admin.port}`];
  if (keys === undefined) return runHere(args, environment);

  const folder = temporaryFolder("usage");
  writeFileSync(join(folder, "keys.csv"), keys);
  return runHere([...args, "--keys", "keys.csv"], environment, folder);
}

async function startInJanuary(t: TestContext, policy = api) {
  const clock = manualClock(Date.UTC(2040, 0, 20));
  const { access, policies } = await createConfiguration({
    policies: { api: policy },
    access: { anonymous: { permissions: ["check", "choose"] } },
  });
  return { clock, ...(await startNode(t, { access: access!, policies }, { clock })) };
}

test("by default, it lists each key that has an override, and names the patterns that it leaves out", async (t) => {
  const node = await startInJanuary(t);
  await node.check("ada", 700);
  await node.check("bob", 30);
  await node.override({ key: "ada", blocked: true });
  await node.override({ key: "bob", plan: "pro" });

  const { code, stdout, stderr } = await runUsage(node.service, "api");
  assert.equal(code, 0);
  assert.deepEqual(stdout.split("\n"), [
    HEADER,
    `"'=1+1",pro,month,,0,1000,0,${JANUARY}`,
    `ada,pro,month,,700,1000,0,${JANUARY}`,
    `bob,pro,month,,30,1000,0,${JANUARY}`,
    "staff,,,,,unlimited,,,",
    "",
  ]);
  assert.match(stderr, /^warning: .* pattern or an IP range \(1 in api\) are left out/);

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

test("--previous has the total and the dates of each key's own previous period, but no limit", async (t) => {
  const node = await startInJanuary(t);
  await node.check("ada", 700);
  await node.http("POST", "/v1/check", { policy: "api", key: "eve", plan: "berlin", cost: 7 });
  node.clock.advanceMs(30 * DAY_MS);
  await node.check("ada", 5);

  const { stdout } = await runUsage(node.service, "api --previous --json", "ada\neve\n");
  const [ada, eve] = JSON.parse(stdout).rows;
  const [periodStart, periodEnd] = JANUARY.split(",");
  assert.deepEqual(ada, {
    key: "ada",
    plan: "pro",
    name: "month",
    used: 700,
    periodStart,
    periodEnd,
  });
  assert.deepEqual(eve, {
    key: "eve",
    plan: "berlin",
    name: "month",
    used: 7,
    periodStart: "2040-01-14T23:00:00.000Z",
    periodEnd: "2040-02-14T23:00:00.000Z",
  });
});

test("--previous has the total of a key that is unlimited today, and warns if there is no total at all", async (t) => {
  const node = await startInJanuary(t, {
    ...api,
    limits: [tokenBucket({ capacity: 9, refill: "1/d" })],
  });
  await node.check("ada", 700);
  assert.match(
    (await runUsage(node.service, "api --previous", "ada")).stderr,
    /no key has a total/,
  );

  node.clock.advanceMs(12 * DAY_MS);
  await node.override({ key: "ada", unlimited: true, until: "2041-01-01T00:00:00Z" });

  const { stdout, stderr } = await runUsage(node.service, "api --previous", "ada\nstaff");
  assert.equal(stdout, `${HEADER}\nada,pro,month,,700,,,${JANUARY}\nstaff,,,,,unlimited,,,\n`);
  assert.equal(stderr, "");
});

test("--previous fails if no limit keeps that total", async (t) => {
  const { service } = await startInJanuary(t, { limits: [month(100, { keepPrevious: false })] });
  const outcome = await runUsage(service, "api --previous", "ada");
  assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
  assert.match(outcome.stderr, /"ada" is unknown: none of its limits .* keepPrevious: true/);
});

test("--previous has the last month of a key that has moved to a yearly plan", async (t) => {
  const yearly = [month(12_000, { per: "year" })];
  const node = await startInJanuary(t, { ...api, plans: { ...api.plans, yearly } });
  await node.check("ada", 700);
  node.clock.advanceMs(12 * DAY_MS);
  await node.override({ key: "ada", plan: "yearly" });
  await node.check("ada", 5);

  const { stdout } = await runUsage(node.service, "api --previous", "ada");
  assert.equal(stdout, `${HEADER}\nada,yearly,month,,700,,,${JANUARY}\n`);
});

const lossy = { limits: [month(100, { keepPrevious: false })] };
const keeping = { limits: [month(100)] };

test.for(["a reload", "a change at run time"])(
  "--previous fails for a 0 if %s has set keepPrevious too late",
  async (way, t) => {
    const node = await startNode(t, { policies: { api: lossy } });
    if (way === "a reload") {
      const configuration = await createConfiguration({ policies: { api: keeping } });
      await node.service.reload({ configuration });
    } else {
      await node.call("PUT", "/policies/api", { definition: keeping });
    }

    await eventually(async () => {
      const outcome = await runUsage(node.service, "api --previous", "ada\nbob");
      assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
      assert.match(
        outcome.stderr,
        /^The total of "ada" is unknown: keepPrevious was only set at 2/,
      );
      assert.match(outcome.stderr, /unknown for 2 of 2 keys/);
    });
  },
);

test("--previous trusts a 0 once keepPrevious was set before the period", async (t) => {
  // The log of changes has the real time.
  const clock = manualClock(Date.now());
  const node = await startNode(t, { policies: { api: lossy } }, { clock });
  await node.call("PUT", "/policies/api", { definition: keeping });
  assert.equal((await runUsage(node.service, "api --previous", "ada")).code, 2);

  clock.advanceMs(63 * DAY_MS);
  assert.match((await runUsage(node.service, "api --previous", "ada")).stdout, /^ada,,month,,0,/m);
});

test("--previous trusts the 0 of a key's own limit if the policy gets keepPrevious", async (t) => {
  const node = await startNode(t, { policies: { api: lossy } });
  await node.override({ key: "ada", limits: [month(7)] });
  await node.override({
    key: "bob",
    limits: [tokenBucket({ name: "burst", capacity: 9, refill: "1/d" })],
  });
  await node.call("PUT", "/policies/api", { definition: keeping });
  await node.call("POST", "/policies/api/grants", { key: "eve", units: 5 });

  assert.match((await runUsage(node.service, "api --previous", "ada")).stdout, /^ada,,month,,0,/m);
  assert.match(
    (await runUsage(node.service, "api --previous", "ada\nbob\neve")).stderr,
    /"bob".*\n.*2 of 3 keys/,
  );
});

test("--previous has a 0 for a key that signs up on a free plan and upgrades", async (t) => {
  const policy = { ...keeping, plans: { free: lossy.limits, pro: keeping.limits } };
  const node = await startNode(t, { policies: { api: policy } });
  const { revision } = await node.override({ key: "ada", plan: "free" });
  await node.check("ada");
  await node.override({ key: "ada", plan: "pro", revision });
  assert.match((await runUsage(node.service, "api --previous")).stdout, /^ada,pro,month,,0,/m);
});

test("--previous names every key with an unknown total, so that the others can be exported", async (t) => {
  const node = await startInJanuary(t, { ...api, ...lossy });
  await node.check("ada", 700);
  node.clock.advanceMs(12 * DAY_MS);

  const outcome = await runUsage(node.service, "api --previous", "ada\nbob\neve");
  assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
  assert.deepEqual(outcome.stderr.match(/(?<=^The total of ")\w+/gm), ["bob", "eve"]);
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
