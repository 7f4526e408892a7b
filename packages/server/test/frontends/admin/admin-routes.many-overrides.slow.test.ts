// A billing system may put thousands of keys on plans. It sends them in batches of up to 1,000, and reads them back in
// pages or as an export. The policy "api" of start() has a limit of 1, and the plans "pro" with 5 and "team" with 9. So
// `limitOf(key)` shows which applies, and is 0 for a blocked key. keysOf(n) returns the keys c0, c1, and so on.
// @module-tag release

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TOKEN_ENVIRONMENT } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { runAdmin } from "../../../src/cli/admin/admin.ts";
import type { Context } from "../../../src/cli/context.ts";
import { createConfiguration, loadConfiguration } from "../../../src/configuration.ts";
import type { ChangeList } from "../../../src/node/resources.ts";
import { createHttpClient } from "../../service-support.ts";
import { api, keysOf, onPlan, start } from "./many-support.ts";
import { bucket, startNode } from "./support.ts";

test("a batch sets and removes plans, and can be repeated", async (context) => {
  const node = await start(context);
  const set = onPlan("pro", keysOf(1_000));

  assert.deepEqual(await node.batch({ set }), { revision: 1_000, changed: 1_000, conflicts: [] });
  assert.deepEqual(await node.batch({ set }), { revision: 1_000, changed: 0, conflicts: [] });

  // c1 moves to "team". c2 is removed, and so is c3, because its new override has already ended.
  const ended = { key: "c3", plan: "pro", until: "2020-01-01T00:00:00Z" };
  const next = { set: [...onPlan("team", ["c1"]), ended], remove: ["c2", "unknown"] };
  assert.equal((await node.batch(next)).changed, 3);
  assert.deepEqual(await Promise.all(keysOf(4).map(node.limitOf)), [5, 9, 1, 1]);

  assert.equal((await node.policies())[0]!.overrideCount, 998);
  const { text } = await createHttpClient(node.service.addresses.admin.port)("GET", "/metrics");
  assert.match(text, /^rate_limiter_overrides 998$/m);
});

test("a batch with a wrong item changes nothing, and names it", async (context) => {
  const node = await start(context);
  const [good] = onPlan("pro", ["a"]);
  const cases: [object, RegExp][] = [
    [{ set: [good, { key: "b", plan: "por" }] }, /400 .*overrides\.b\.plan must be pro or team/],
    [{ set: [good, { key: "b", plna: "pro" }] }, /400 unknown key "plna" of set\[1\]/],
    [{ set: [good, null] }, /400 set\[1\]\.key is missing/],
    [{ set: [good], remove: ["a"] }, /400 remove\[0\] repeats the key "a"/],
    [{ set: onPlan("pro", keysOf(1_001)) }, /400 set must be a list of at most 1000 overrides/],
  ];

  for (const [fields, error] of cases) await assert.rejects(node.batch(fields), error);
  assert.equal((await node.overrides()).total, 0);
});

test("pages have each override once, also while others are added and removed", async (context) => {
  const keys = keysOf(250);
  const node = await start(context, { overrides: onPlan("pro", keys.slice(0, 100)) });
  await node.batch({ set: onPlan("team", keys.slice(100)) });

  // After each page, add a key that sorts before all pages, and remove five that are already listed.
  const listedKeys: string[] = [];
  for (let after: string | undefined = ""; after !== undefined;) {
    const page = await node.overrides({ limit: "30", after });
    listedKeys.push(...page.overrides.map(({ key }) => key));
    await node.batch({
      set: [{ key: `a${listedKeys.length}`, blocked: true }],
      remove: listedKeys.slice(-5),
    });
    after = page.next;
  }
  assert.deepEqual(listedKeys, keys.toSorted());

  // The 100 overrides of the file remain. Each of the 9 pages has added a block. "c9" is in c9 and in c90 to c99.
  const totalOf = async (query: Record<string, string>) => (await node.overrides(query)).total;
  const [onPro, blocked, withC9, exactlyC9] = await Promise.all([
    totalOf({ search: "PRO" }),
    totalOf({ search: "blocked" }),
    totalOf({ search: "c9" }),
    totalOf({ key: "c9" }),
  ]);
  assert.deepEqual(
    { onPro, blocked, withC9, exactlyC9 },
    { onPro: 100, blocked: 9, withC9: 11, exactlyC9: 1 },
  );
  await assert.rejects(
    node.overrides({ limit: "1001" }),
    /400 limit must be a whole number from 1 to 1000/,
  );
});

test("changes are searched, and listed page by page", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", keysOf(150)) });
  const list = (query: string) => node.call<ChangeList>("GET", `/changes?${query}`);

  const firstPage = await list("");
  const lastPage = await list(`after=${firstPage.next}`);

  assert.equal(firstPage.total, 150);
  assert.equal(lastPage.next, undefined);
  assert.deepEqual(
    [...firstPage.changes, ...lastPage.changes].map(({ key }) => key),
    keysOf(150).reverse(),
  );
  // The search ignores case, and finds c14 and c140 to c149.
  assert.equal((await list("search=C14")).total, 11);
});

test("the service reads its own export, with any keys", async (context) => {
  // Keys that mean something special in CSV, in YAML, or as a pattern.
  const awkwardKeys = [
    'a,"b"',
    " c\n",
    "=1+1",
    "+49",
    "@a",
    "1.23457E+15",
    "a\u00a0",
    "a: #b\ud800",
    "007",
    "true",
    "ü\u0085\u2028\ufeff",
    "vip-*",
    "10.0.0.0/8",
  ];
  const node = await start(context);
  const until = "2099-01-01T00:00:00.000Z";
  await node.batch({
    set: [...onPlan("pro", [...keysOf(200), ...awkwardKeys]), { key: "u", plan: "team", until }],
  });
  await node.batch({
    // Overrides with limits do not fit into the CSV file, and go to the YAML. A range cannot take a suffix.
    set: awkwardKeys.slice(0, -1).map((key) => ({ key: `${key}2`, limits: bucket(2), until })),
  });

  const directory = temporaryFolder("admin");
  // As in `tidegate policy export > tidegate.yaml`. The command writes the CSV file itself.
  const stdout = { write: (text: string) => writeFileSync(join(directory, "tidegate.yaml"), text) };
  const cli = {
    directory,
    stdout,
    stderr: { write() {} },
    environment: TOKEN_ENVIRONMENT,
  } as unknown as Context;
  await runAdmin(
    "exportPolicies",
    [],
    { url: `http://127.0.0.1:${node.service.addresses.admin.port}` },
    cli,
  );

  assert.match(
    readFileSync(join(directory, "api.overrides.csv"), "utf8"),
    /^key,plan,until\r?\nc0,pro,/,
  );
  assert.doesNotMatch(readFileSync(join(directory, "api.overrides.csv"), "utf8"), /^"?[=+@-]/m);

  const loaded = await loadConfiguration({ directory, environment: {} });
  assert.ok("configuration" in loaded, JSON.stringify(loaded));
  const importer = await startNode(context, { policies: loaded.configuration.policies });
  const overridesWithoutOrigin = async ({ overrides }: Pick<typeof node, "overrides">) =>
    (await overrides({ limit: "1000" })).overrides.map(({ origin: _, ...rest }) => rest);
  assert.deepEqual(await overridesWithoutOrigin(importer), await overridesWithoutOrigin(node));
});

test("a change of the policy keeps all overrides, and one that removes their plan is rejected", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", keysOf(500)) });
  const change = (plans: object) =>
    node.call("PUT", "/policies/api", { definition: { ...api, plans } });

  await assert.rejects(change({ team: bucket(9) }), /400 .*overrides\.c0\.plan must be team/);
  await change({ pro: bucket(7) });
  assert.equal(await node.limitOf("c499"), 7);
});

test("a reload that removes the plan of many keys keeps blocks, and can be taken back", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", keysOf(1_000)) });
  await node.batch({
    set: [...onPlan("pro", ["a"]), ...onPlan("team", ["b"]), { key: "c", blocked: true }],
  });

  for (const { plans, limit } of [
    { plans: { team: bucket(9) }, limit: 1 },
    { plans: api.plans, limit: 5 },
  ] as const) {
    const configuration = await createConfiguration({ policies: { api: { ...api, plans } } });
    await node.service.reload({ configuration });
    const [a, b, c] = await Promise.all(["a", "b", "c"].map(node.limitOf));
    assert.deepEqual({ a, b, c }, { a: limit, b: 9, c: 0 });
  }
});

test("when a range or pattern is removed, the next best match applies", async (context) => {
  const node = await start(context);
  // All four match 10.1.2.3. Their limits are 2, 3, 4 and 5.
  const patterns = ["10.0.0.0/8", "10.1.0.0/16", "10.*", "*.3"];
  for (const [index, key] of patterns.entries())
    await node.override({ key, limits: bucket(2 + index) });

  // Remove them from the best match to the worst. At last, the limit of the policy applies.
  const limits = [];
  for (const key of ["10.1.0.0/16", "10.0.0.0/8", "10.*", "*.3"]) {
    await node.call("DELETE", "/policies/api/overrides", { key });
    limits.push(await node.limitOf("10.1.2.3"));
  }

  assert.deepEqual(limits, [2, 4, 5, 1]);
});

test("a unit of one override is counted", async (context) => {
  const node = await start(context);
  await node.override({
    key: "ai",
    limits: [{ ...bucket(50)[0], name: "tokens", unit: "tokens" }],
  });

  const { json } = await node.http("POST", "/v1/check", {
    policy: "api",
    key: "ai",
    cost: { tokens: 51 },
  });

  assert.partialDeepStrictEqual(json, { allowed: false, limitName: "tokens" });
});

test("a node that joins gets all overrides, and a change keeps the credit of other keys", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const hybridPolicy = {
    coordination: "hybrid",
    timeout: "1s",
    limits: [{ algorithm: "token-bucket", capacity: 1_000_000, refill: "100000/s" }],
  };
  const founder = await start(context, hybridPolicy, { store: redis.url });
  for (const prefix of ["a", "b"]) {
    const keys = keysOf(1_000).map((key) => prefix + key);
    await founder.batch({ set: onPlan("pro", keys) });
  }

  const joiner = await start(context, hybridPolicy, { store: redis.url });
  assert.equal((await joiner.overrides()).total, 2_000);

  // A hybrid node answers a busy key from credit: units that it has fetched from Redis in advance.
  await eventually(async () => assert.equal((await joiner.check("busy")).source, "credit"));
  await joiner.override({ key: "other", blocked: true });
  assert.equal((await joiner.check("busy")).source, "credit");
});
