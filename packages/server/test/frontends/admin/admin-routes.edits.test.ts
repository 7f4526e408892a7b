// A change through the admin API lies on top of the file, and the next deployment may alter that file. So a change
// saves which limit it edits or overrides, and must stay with that limit, or else be reported as a problem. A limit is
// known by its name, or by its period, as in "/1d". Unless a test deploys another, the policy "api" has the limits
// "burst" of 10 and "month" of 100. Changes are numbered from #1 in each test.

import assert from "node:assert/strict";
import { calendarWindow, slidingWindow, tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import { hashToken } from "../../../src/access/token.ts";
import { run as runCommand } from "../../../src/cli/main.ts";
import { createConfiguration } from "../../../src/configuration.ts";
import { runHere } from "../../cli/support.ts";
import { adminOf, startNode } from "./support.ts";

const burst = (capacity: number, more = {}) =>
  tokenBucket({ name: "burst", capacity, refill: "1/d", ...more });
const month = (limit: number) => calendarWindow({ name: "month", limit, per: "month" });
const api = { limits: [burst(10), month(100)] };
const RAISE_TO_50 = "policy set api --reason r --limit token-bucket,capacity=50,refill=1/d";

/** Starts a node whose file has these settings. */
async function setUp(t: TestContext, settings: object = {}) {
  const { store, policies } = await createConfiguration({
    policies: { api },
    ...settings,
  });
  const node = await startNode(t, { store, policies });
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  return {
    ...node,
    url,
    /** Runs a `tidegate` command against the node. */
    cli: (line: string) => runHere([...line.split(" "), "--url", url]),
    /** Reloads the node with `next` as the policy "api" of its file. */
    deploy: async (next: object) =>
      node.service.reload({
        configuration: await createConfiguration({ ...settings, policies: { api: next } }),
      }),
    /** Returns the sizes of the limits that apply to a key, by default "ada". */
    limits: async (query = {}) =>
      (await node.explain({ policy: "api", key: "ada", ...query })).limits.map(
        ({ limit }) => limit,
      ),
    problems: async () => (await node.status()).nodes[0]!.problems.join("\n"),
  };
}

test("a raised limit leaves later plans and the other limits to the file", async (t) => {
  const { cli, deploy, limits, problems, changes } = await setUp(t);

  assert.match(
    (await cli(`${RAISE_TO_50},name=bust`)).stderr,
    /matches none of the policy's limits/,
  );
  assert.match((await cli(`${RAISE_TO_50},name=burst --dry-run`)).stdout, /50.* instead of .*10/);
  assert.deepEqual(await changes(), []);

  await cli(`${RAISE_TO_50},name=burst`);
  // The change saves only the edit, and the names and periods of the limits that it was made for.
  assert.deepEqual((await changes())[0]!.after, {
    edits: [{ from: burst(10), to: burst(50) }],
    ids: {
      "": [
        ["burst", "/1d"],
        ["month", "/month"],
      ],
    },
  });

  await deploy({ limits: [burst(10), month(200)], plans: { pro: [month(5_000)] } });
  assert.deepEqual(await limits(), [50, 200]);
  assert.deepEqual(await limits({ plan: "pro" }), [5_000]);
  assert.doesNotMatch(await problems(), /policy api/);

  await deploy({ limits: [month(200)] });
  assert.deepEqual(await limits(), [200]);
  assert.match(await problems(), /change #1 edits a limit or unit that policy api no longer has/);

  await cli(`${RAISE_TO_50},name=other --only --revision 1`);
  assert.deepEqual(await limits(), [50]);
});

test("a form that was opened before a deployment does not undo it", async (t) => {
  const { call, deploy, limits } = await setUp(t);
  // `base` is the policy as the form showed it. Only the difference from it is saved.
  const save = () =>
    call("PUT", "/policies/api", { base: api, definition: { limits: [burst(50), month(100)] } });

  await deploy({ limits: [month(200)] });
  await assert.rejects(save(), /409 A limit that you edited no longer exists/);

  await deploy({ limits: [burst(10), month(200)] });
  await save();
  assert.deepEqual(await limits(), [50, 200]);
});

test("an override of a limit or unit that does not exist is reported, also after a deployment", async (t) => {
  const { override, deploy, problems } = await setUp(t);
  const overrideBurst = async (key: string, more: object) =>
    (await override({ key, limits: [burst(50, more)] })).summary;

  assert.match(await overrideBurst("a", { name: "bust" }), /but the policy has no limit "bust"/);
  await assert.rejects(overrideBurst("b", { unit: "token" }), /unit must be left out/);
  assert.match(
    await overrideBurst("b", { name: "more", unit: "token" }),
    /but the policy has no unit "token"/,
  );
  assert.doesNotMatch(await overrideBurst("c", {}), /but/);
  assert.equal(await problems(), "");

  await deploy({ limits: [month(100)] });
  assert.match(
    await problems(),
    /change #3 overrides the limit "burst", which policy api no longer has/,
  );
});

test("the command finds a denied key by a part of it, and a block does not end its limit", async (t) => {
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

test("the permission reset allows a reset in its policies, and no other change", async (t) => {
  const { access } = await createConfiguration({
    policies: { api },
    access: {
      callers: {
        support: {
          permissions: ["read", "reset"],
          policies: ["api"],
          tokenHash: hashToken("support"),
        },
        reader: { permissions: ["read"], tokenHash: hashToken("reader") },
      },
    },
  });
  const { port } = (await startNode(t, { access: access! })).service.addresses.admin;
  const support = adminOf(port, "support");
  const key = { key: "ada" };

  assert.equal((await support.call("POST", "/policies/api/reset", key)).caller, "support");
  await assert.rejects(support.call("POST", "/policies/login/reset", key), /403/);
  await assert.rejects(support.override({ ...key, unlimited: true }), /403/);
  await assert.rejects(support.call("POST", "/changes/copy", {}), /403/);
  await assert.rejects(
    adminOf(port, "reader").call("POST", "/policies/api/reset", key),
    /403 .*"reset"/,
  );
});

test("a small sliding window, which is a log, keeps its count through edits, an undo and an override", async (t) => {
  const { check, cli, deploy, override, explain, problems } = await setUp(t);
  const request = { policy: "api", key: "ada" };
  const left = async () =>
    (await explain({ ...request, cost: "0" })).limits.map(({ remaining }) => remaining);
  const sliding = (limit: number) => slidingWindow({ limit, window: "30d" });

  await deploy({ limits: [sliding(10), month(100)] });
  await check("ada", 3);
  await cli("policy set api --reason r --limit sliding-window,limit=50,window=30d");
  await check("ada", 1);
  // 4 units are used, of 50 and of 100.
  assert.deepEqual(await left(), [46, 96]);

  await deploy({ limits: [month(100), sliding(10)] });
  assert.deepEqual(await left(), [96, 46]);
  await check("ada", 1);

  // 5 units are used now, and the window is back at 10.
  await cli("undo 1 --reason r");
  assert.deepEqual(await left(), [95, 5]);

  await override({ key: "ada", limits: [sliding(30)] });
  assert.deepEqual(await left(), [95, 25]);
  assert.doesNotMatch(await problems(), /policy api/);
});

const slidingPer = (window: string, limit: number) => slidingWindow({ limit, window });

test("a deployment cannot redirect a saved override, nor can an export", async (t) => {
  const { override, batch, deploy, limits, problems, cli } = await setUp(t);
  await deploy({ limits: [slidingPer("1m", 5)] });
  await override({ key: "ada", limits: [slidingPer("1d", 900)] });
  const set = [{ key: "bob", limits: [slidingPer("1d", 900)] }];
  await batch({ set });
  const limitsOfAdaAndBob = async () => [...(await limits()), ...(await limits({ key: "bob" }))];

  await deploy({ limits: [slidingPer("1d", 100), slidingPer("1m", 5)] });
  assert.deepEqual(await limitsOfAdaAndBob(), [100, 900, 100, 900]);
  assert.doesNotMatch(await problems(), /policy api/);

  // With two limits, an override for a third period could mean either.
  const unmatched = { key: "eve", limits: [slidingPer("1h", 1)] };
  await assert.rejects(override(unmatched), /400 limits must match .*"\/1d" or "\/1m"/);
  await assert.rejects(batch({ set: [unmatched] }), /400 set\[0\].limits must match/);

  // These overrides are saved while both limits exist. When theirs is removed, they must not move to the daily one.
  for (const key of ["ada", "bob"])
    await override({ key, limits: [slidingPer("1m", 900)], revision: 2 });
  await deploy({ limits: [slidingPer("1d", 100)] });
  assert.deepEqual(await limitsOfAdaAndBob(), [100, 100]);
  assert.match(await problems(), /#3 overrides the limit "\/1m".*\n.*#4 overrides/);
  assert.doesNotMatch((await cli("policy export")).stdout, /overrides:/);
});

test("a change of the policy cannot redirect an override of the file", async (t) => {
  const { deploy, limits, problems, cli } = await setUp(t);
  await deploy({
    limits: [slidingPer("1m", 5), slidingPer("1d", 5)],
    overrides: [{ key: "ada", limits: [slidingPer("1m", 900)] }],
  });
  assert.deepEqual(await limits(), [900, 5]);

  const { stdout } = await cli(
    "policy set api --reason r --only --limit sliding-window,limit=5,window=1d",
  );
  assert.match(stdout, /but overrides of the limit "\/1m" replace nothing/);
  assert.deepEqual(await limits(), [5]);
  assert.match(await problems(), /the override for "ada" replaces nothing/);
});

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
    /api: burst of 1,000, .*still in force: about 2,000.*\nIt replaces: burst of 100,/,
  );
  assert.deepEqual(await limits(), [1_000, 2_000]);
});

test("policy set keeps the options that are not given, and removes an empty one", async (t) => {
  const { deploy, policies, cli } = await setUp(t);
  const monthly = calendarWindow({ limit: 1, per: "month", startsOn: 15, timeZone: "Asia/Tokyo" });
  const daily = { algorithm: "fixed-window", limit: 1, window: "1d" };
  await deploy({ limits: [monthly, { ...daily, start: "first-request" }] });
  const saved = async () => (await policies())[0]!.definition.limits;

  await cli(
    "policy set api --reason r --limit fixed-window,limit=2,window=1d --limit calendar-window,limit=3,per=month",
  );
  assert.deepEqual(await saved(), [
    { ...monthly, limit: 3 },
    { ...daily, limit: 2, start: "first-request" },
  ]);

  await cli("policy set api --reason r --revision 1 --limit fixed-window,name=/1d,start=");
  assert.deepEqual((await saved())[1], { ...daily, limit: 2 });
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
      expected: /with 5 per month from day 15 in Asia.Seoul/,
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

const tenPerSecond = tokenBucket({ capacity: 10, refill: "10/s" });
const dailyBucket = (capacity: number) => [tokenBucket({ capacity, refill: "1/d" })];

for (const hasRedis of [false, true]) {
  test(`overrides follow the only limit ${hasRedis ? "on Redis" : "in memory"}`, {
    skip: hasRedis && withoutRedis,
  }, async (t) => {
    t.onTestFinished(extendTimeouts());
    const redis = hasRedis ? await startRedis() : undefined;
    t.onTestFinished(() => redis?.stop());
    const settings = (change = {}) => ({
      store: redis?.url ?? "memory",
      policies: {
        api: {
          limits: [{ ...tenPerSecond, ...change }],
          overrides: [{ key: "file", limits: dailyBucket(70) }],
          ...(redis && { timeout: "1s" }),
        },
      },
    });
    const node = await setUp(t, settings());
    await node.override({ key: "ada", limits: dailyBucket(50) });
    await node.batch({ set: [{ key: "vip-*", limits: dailyBucket(60) }] });

    let used = 0;
    /** Asserts that each override still replaces the only limit, and has kept its count. Takes a unit of each. */
    const assertFollowed = async ({ check, limits, problems } = node) => {
      used += 1;
      for (const [key, size] of Object.entries({ ada: 50, "vip-1": 60, file: 70 })) {
        assert.deepEqual(await limits({ key }), [size], key);
        assert.equal((await check(key)).remaining, size - used, key);
      }
      assert.doesNotMatch(await problems(), /policy api/);
    };

    await assertFollowed();

    const { stdout } = await node.cli(
      "policy set api --reason r --limit token-bucket,refill=600/m",
    );
    // A warning would begin with "but".
    assert.match(stdout, /^Change #3(?!.*but)/);
    await assertFollowed();
    assert.doesNotMatch((await node.cli("policy export")).stdout, /Left out/);
    await node.cli("undo 3 --reason r");

    // The only limit gets a name, and then another period.
    for (const change of [{ name: "burst" }, { refill: "600/m" }]) {
      await node.deploy(settings(change).policies.api);
      await assertFollowed();
    }

    await node.undo(await node.override({ key: "ada", blocked: true, revision: 4 }));
    await assertFollowed();

    if (redis === undefined) return;
    // This node has never had the earlier file.
    const later = await setUp(t, settings({ refill: "600/m" }));
    await eventually(async () => assert.deepEqual(await later.limits(), [50]));
    await assertFollowed(later);
  });
}

test("an edit follows the only limit of the file, and is reported because it hides the new one", async (t) => {
  const { deploy, cli, policies, problems } = await setUp(t);
  await deploy({ limits: [tenPerSecond] });

  await cli("policy set api --reason r --limit token-bucket,capacity=50");

  await deploy({ limits: [{ ...tenPerSecond, name: "burst", refill: "600/m" }] });
  assert.deepEqual((await policies())[0]!.definition.limits, [
    { ...tenPerSecond, name: "burst", capacity: 50 },
  ]);
  assert.match(await problems(), /was edited in the file, but a change/);
});

test("the commands warn of a fresh limit, and not of new numbers or an added limit", async (t) => {
  const { deploy, cli, override, changes } = await setUp(t);
  await deploy({
    limits: [slidingPer("1m", 10)],
    plans: { pro: [slidingPer("1m", 99)], daily: [slidingPer("1d", 99)] },
  });

  await assert.rejects(
    override({ key: "a", plan: "daily", keepCounts: true }),
    /409 This change hands out/,
  );
  assert.deepEqual(await changes(), []);

  // A limit is "fresh" if it cannot take over the count of the one that it replaces, so that a key starts from zero.
  for (const { line, isFresh } of [
    { line: "override set api a --plan pro", isFresh: false },
    { line: "override set api b --plan daily", isFresh: true },
    { line: "override set api b --limit sliding-window,limit=500,window=1d", isFresh: false },
    { line: "override set api c --limit sliding-log,limit=50,window=1m", isFresh: false },
    { line: "override set api d* --limit fixed-window,limit=50,window=1m", isFresh: true },
    { line: "override set api d1 --limit fixed-window,limit=60,window=1m", isFresh: false },
    { line: "override set api d2 --unlimited", isFresh: false },
    { line: "override set api e --limit fixed-window,name=more,limit=5,window=1s", isFresh: false },
    { line: "policy set api --limit sliding-window,limit=50 --dry-run", isFresh: false },
    { line: "policy set api --limit sliding-window,window=1h --dry-run", isFresh: true },
    { line: "policy set api --limit sliding-window,window=1h", isFresh: true },
  ] as const) {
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
  const context = { environment: {}, directory: ".", stdout: output, stderr: output };

  for (const isYes of [false, true]) {
    const code = await runCommand(line.split(" "), { ...context, confirm: async () => isYes });
    assert.equal(code, isYes ? 0 : 2);
    assert.equal((await changes()).length, isYes ? 1 : 0);
  }
});
