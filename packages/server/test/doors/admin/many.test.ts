// Many overrides: batches, pages, the export, and the work for one change.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { Limit } from "tidegate";
import { OverrideTable } from "tidegate/validation";
import { eventually } from "../../../../../test/support/eventually.ts";
import { startRedis, withoutRedis } from "../../../../../test/support/redis-server.ts";
import { runAdmin } from "../../../src/cli/admin/admin.ts";
import type { Context } from "../../../src/cli/context.ts";
import { createConfiguration, loadConfiguration } from "../../../src/configuration.ts";
import type { ChangeList } from "../../../src/node/resources.ts";
import { createHttpClient, createManualTimers } from "../../service-support.ts";
import { bucket, startNode, temporaryDirectory } from "./support.ts";

const api = { limits: bucket(1), plans: { pro: bucket(5), team: bucket(9) } };
const keysOf = (count: number) => Array.from({ length: count }, (_, index) => `c${index}`);
const onPlan = (plan: string, keys: readonly string[]) => keys.map((key) => ({ key, plan }));

async function start(context: TestContext, own: object = {}, settings: object = {}) {
  const timers = createManualTimers();
  const { policies } = await createConfiguration({
    policies: { api: { ...api, ...own } },
    ...settings,
  });
  const node = await startNode(
    context,
    { policies, ...settings },
    "store" in settings ? {} : { timers },
  );
  const limitOf = async (key: string) => (await node.check(key, 0)).limit;
  return { ...node, timers, limitOf };
}

test("a batch sets and removes plans, and can be repeated", async (context) => {
  const node = await start(context);
  const set = onPlan("pro", keysOf(1_000));
  assert.deepEqual(await node.batch({ set }), { revision: 1_000, changed: 1_000, conflicts: [] });
  assert.deepEqual(await node.batch({ set }), { revision: 1_000, changed: 0, conflicts: [] });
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
    [
      { set: [good], remove: ["a"] },
      /400 remove\[0\] has the key "a", which the request has twice/,
    ],
    [{ set: onPlan("pro", keysOf(1_001)) }, /400 set must be a list of at most 1000 overrides/],
  ];
  for (const [fields, error] of cases) await assert.rejects(node.batch(fields), error);
  assert.equal((await node.overrides()).total, 0);
});

test("a batch changes plans below blocks and other limits, and replaces only its own limits", async (context) => {
  const node = await start(context, { overrides: [{ key: "c0", blocked: true }] });
  await node.override({ key: "c1", blocked: true, author: "billing" });
  await node.override({ key: "c2", limits: bucket(3), author: "Grace" });
  await node.override({ key: "c3", limits: bucket(3), author: "billing" });
  const limits = () => Promise.all(keysOf(4).map(node.limitOf));
  const batch = (fields: object) => node.batch({ ...fields, author: "billing" });
  assert.deepEqual((await batch({ set: onPlan("pro", keysOf(4)) })).conflicts, []);
  assert.deepEqual(await limits(), [0, 0, 3, 5]);
  const set = keysOf(4).map((key) => ({ key, limits: bucket(7) }));
  const { conflicts, revision } = await batch({ set });
  assert.deepEqual(await limits(), [0, 0, 3, 7]);
  assert.match(
    conflicts.map(({ detail }) => detail).join(),
    /c0.*file.*c1.*blocked.*c2.*by Grace: 3 at once/,
  );
  await assert.rejects(batch({ set, revision: 1 }), /409 .* was changed by Grace/);
  assert.match(
    (await batch({ remove: keysOf(4), revision })).conflicts[0]!.detail,
    /until you edit the file/,
  );
  assert.deepEqual(await limits(), [0, 0, 3, 1]);
  await batch({ set, revision: (await node.overrides()).revision });
  assert.deepEqual(await limits(), [7, 7, 7, 7]);
});

test("an ended block in a batch keeps the plan, and lifts a block only with a revision", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["a"]) });
  const set = [{ key: "a", blocked: true, until: "2020-01-01T00:00:00Z" }];
  assert.equal((await node.batch({ set })).changed, 0);
  const { revision } = await node.override({ key: "a", blocked: true });
  assert.equal((await node.batch({ set })).conflicts.length, 1);
  await node.batch({ set, revision });
  assert.equal(await node.limitOf("a"), 5);
});

test("a plan that does not fit the key's limits in the file is reported, and left out", async (context) => {
  const named = (name: string) => ({ ...bucket(3)[0], name });
  const plans = { ...api.plans, wide: keysOf(8).map(named) };
  const node = await start(context, {
    plans,
    overrides: [{ key: "a", plan: "pro", limits: [named("own")] }],
  });
  await node.batch({ set: onPlan("wide", ["a"]) });
  assert.equal(await node.limitOf("a"), 3);
  assert.match((await node.status()).nodes[0]!.problems.join(), /not in force.*at most 8 limits/);
});

test("a block takes no plan away, and an upgrade during it applies afterwards", async (context) => {
  const node = await start(context);
  const remove = (fields: object) => node.call("DELETE", "/policies/api/overrides", fields);
  await node.batch({ set: onPlan("pro", ["a", "b"]), author: "billing" });
  await node.override({ key: "a", blocked: true, for: "2m" });
  const block = await node.override({ key: "b", blocked: true });
  await node.batch({ set: onPlan("team", ["a"]), author: "billing" });
  assert.match((await node.changes())[0]!.summary, /plan team, but only after the other override/);
  const yaml = await node.call<string>("GET", "/policies?format=yaml");
  assert.match(yaml, /# Left out: 1 .*key: a, plan: team.*key: b, blocked/s);
  const definition = { ...api, plans: { team: bucket(9) } };
  await assert.rejects(
    node.call("PUT", "/policies/api", { definition }),
    /overrides\.b\.plan must be team/,
  );
  await node.undo(block);
  node.timers.advance(121_000);
  await eventually(async () =>
    assert.partialDeepStrictEqual((await node.overrides()).overrides, [
      { key: "a", plan: "team", origin: { author: "billing" } },
      { key: "b", plan: "pro" },
    ]),
  );
  await assert.rejects(remove({ key: "a" }), /404 .* is only a plan/);
  await remove({ key: "a", plan: true });
  assert.deepEqual([await node.limitOf("a"), await node.limitOf("b")], [1, 5]);
  assert.match(
    (await node.override({ key: "*", blocked: true })).summary,
    /not for keys that have a plan/,
  );
});

test("a raised limit keeps the other limits of the key's plan, from the file or from a change", async (context) => {
  const month = (limit: number) => ({
    algorithm: "fixed-window",
    name: "month",
    limit,
    window: "36500d",
  });
  const burst = (capacity: number) => ({ ...bucket(capacity)[0], name: "burst" });
  const plans = { pro: [burst(5), month(1_000)] };
  const node = await start(context, {
    limits: [burst(1), month(2)],
    plans,
    overrides: onPlan("pro", ["a"]),
  });
  await node.override({ key: "b", plan: "pro", for: "1m" });
  const limitsOf = async (key: string) =>
    (await node.explain({ policy: "api", key })).limits.map(({ limit }) => limit);
  for (const key of ["a", "b"]) {
    await node.override({ key, limits: [burst(50)], for: "1h" });
    assert.deepEqual(await limitsOf(key), [50, 1_000]);
  }
  node.timers.advance(61_000);
  await eventually(async () => assert.deepEqual(await limitsOf("b"), [50, 2]));
});

test("a batch replaces and removes its own limits, also if they cover a plan", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["a", "b"]) });
  await node.batch({ set: ["a", "b"].map((key) => ({ key, limits: bucket(99) })) });
  await node.batch({ set: onPlan("pro", ["a"]), remove: ["b"] });
  assert.deepEqual([await node.limitOf("a"), await node.limitOf("b")], [5, 1]);
});

test("a covered plan cannot be removed from the policy, and an undo restores it", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["a"]) });
  await node.override({ key: "a", blocked: true, revision: 1 });
  const definition = { ...api, plans: { team: bucket(9) } };
  await assert.rejects(
    node.call("PUT", "/policies/api", { definition }),
    /400 .*overrides\.a\.plan must be team/,
  );
  await node.undo(await node.override({ key: "a", plan: "team", revision: 2 }));
  await node.call("DELETE", "/policies/api/overrides", { key: "a" });
  assert.equal(await node.limitOf("a"), 5);
});

test("a block that has moved to the file stays when its change is removed", async (context) => {
  const node = await start(context, { overrides: [{ key: "a", blocked: true }] });
  await node.batch({ set: onPlan("pro", ["a"]), revision: 0 });
  await node.override({ key: "a", blocked: true, revision: 1 });
  await node.call("DELETE", "/policies/api/overrides", { key: "a" });
  assert.equal(await node.limitOf("a"), 0);
});

test("the export has a block of the file that is lifted for a while, and no plan that ends first", async (context) => {
  const node = await start(context, { overrides: [{ key: "a", blocked: true }] });
  await node.override({ key: "a", unlimited: true, for: "1h" });
  await node.override({ key: "b", plan: "pro", for: "1m" });
  await node.override({ key: "b", blocked: true, for: "1h", revision: 2 });
  assert.match(
    await node.call<string>("GET", "/policies?format=yaml"),
    /key: a, blocked.*\n.*key: b, blocked/,
  );
});

test("no key is taken for the policy itself", async (context) => {
  const node = await start(context);
  await node.call("PUT", "/policies/api", { definition: api });
  await assert.rejects(node.call("DELETE", "/policies/api/overrides", { key: "**policy " }), /404/);
});

test("only other algorithms or units make the limiter compile a policy again", () => {
  const table = new OverrideTable();
  const limits = (fields: object) => [{ ...bucket(3)[0], ...fields }] as Limit[];
  table.set("a", { key: "a", limits: limits({}) });
  const { option } = table;
  table.set("b", { key: "b", limits: limits({ name: "b" }) });
  table.set("c", { key: "c", plan: "pro" });
  assert.equal(table.option, option);
  table.set("d", { key: "d", limits: limits({ unit: "tokens" }) });
  assert.notEqual(table.option, option);
});

test("pages have each override once, also while others are added and removed", async (context) => {
  const keys = keysOf(250);
  const node = await start(context, { overrides: onPlan("pro", keys.slice(0, 100)) });
  await node.batch({ set: onPlan("team", keys.slice(100)) });
  const seen: string[] = [];
  for (let after: string | undefined = ""; after !== undefined; ) {
    const page = await node.overrides({ limit: "30", after });
    seen.push(...page.overrides.map(({ key }) => key));
    await node.batch({ set: [{ key: `a${seen.length}`, blocked: true }], remove: seen.slice(-5) });
    after = page.next;
  }
  assert.deepEqual(seen, keys.toSorted());
  const totalOf = async (query: Record<string, string>) => (await node.overrides(query)).total;
  assert.deepEqual(
    await Promise.all(
      [{ search: "PRO" }, { search: "blocked" }, { search: "c9" }, { key: "c9" }].map((one) =>
        totalOf(one as never),
      ),
    ),
    [100, 9, 11, 1],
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
  const first = await list("");
  const second = await list(`after=${first.next}`);
  assert.deepEqual([first.total, second.next], [150, undefined]);
  assert.deepEqual(
    [...first.changes, ...second.changes].map(({ key }) => key),
    keysOf(150).reverse(),
  );
  assert.equal((await list("search=C14")).total, 11);
});

test("the service reads its own export, with any keys", async (context) => {
  const odd = [
    'a,"b"',
    " c\n",
    "=1+1",
    "007",
    "true",
    "ü\u0085\u2028\ufeff",
    "vip-*",
    "10.0.0.0/8",
  ];
  const node = await start(context);
  const until = "2099-01-01T00:00:00.000Z";
  await node.batch({
    set: [...onPlan("pro", [...keysOf(200), ...odd]), { key: "u", plan: "team", until }],
  });
  await node.batch({
    set: odd.slice(0, -1).map((key) => ({ key: `${key}2`, limits: bucket(2), until })),
  });
  const directory = temporaryDirectory(context);
  const stdout = { write: (text: string) => writeFileSync(join(directory, "tidegate.yaml"), text) };
  const cli = { directory, stdout, stderr: { write() {} }, environment: {} } as unknown as Context;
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
  const loaded = await loadConfiguration({ directory, environment: {} });
  assert.ok("configuration" in loaded, JSON.stringify(loaded));
  const again = await startNode(context, { policies: loaded.configuration.policies });
  const shown = async ({ overrides }: Pick<typeof node, "overrides">) =>
    (await overrides({ limit: "1000" })).overrides.map(({ origin: _, ...rest }) => rest);
  assert.deepEqual(await shown(again), await shown(node));
});

test("a change of the policy keeps all overrides, and one that removes their plan is refused", async (context) => {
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
  for (const [plans, limit] of [
    [{ team: bucket(9) }, 1],
    [api.plans, 5],
  ] as const) {
    const configuration = await createConfiguration({ policies: { api: { ...api, plans } } });
    await node.service.reload({ configuration });
    assert.deepEqual(await Promise.all([..."abc"].map(node.limitOf)), [limit, 9, 0]);
  }
});

test("ranges and patterns leave as they came, and a unit of one override is counted", async (context) => {
  const node = await start(context);
  const patterns = ["10.0.0.0/8", "10.1.0.0/16", "10.*", "*.3"];
  await node.batch({ set: patterns.map((key, index) => ({ key, limits: bucket(2 + index) })) });
  const limits = [];
  for (const key of ["10.1.0.0/16", "10.0.0.0/8", "10.*", "*.3"]) {
    await node.batch({ remove: [key] });
    limits.push(await node.limitOf("10.1.2.3"));
  }
  assert.deepEqual(limits, [2, 4, 5, 1]);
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

test("a node that joins gets all overrides, and a change keeps the leases of other keys", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.after(() => redis.stop());
  const own = {
    coordination: "hybrid",
    deadline: "1s",
    limits: [{ algorithm: "token-bucket", capacity: 1_000_000, refill: "1/s" }],
    syncInterval: "10s",
  };
  const first = await start(context, own, { store: redis.url });
  for (const prefix of "ab")
    await first.batch({
      set: onPlan(
        "pro",
        keysOf(1_000).map((key) => prefix + key),
      ),
    });
  const second = await start(context, own, { store: redis.url });
  assert.equal((await second.overrides()).total, 2_000);
  const leased = async () =>
    (await second.status()).nodes.map(({ leases }) => leases.api ?? 0).reduce((a, b) => a + b);
  await eventually(async () => {
    await second.check("busy");
    assert.ok((await leased()) > 2);
  });
  await second.override({ key: "other", blocked: true });
  await redis.stop();
  assert.equal((await second.check("busy")).source, "lease");
});
