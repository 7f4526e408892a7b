// `tidegate config diff` against a running node.

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { runHere } from "../support.ts";

const month = (limit: number) => [
  { algorithm: "calendar-window", name: "month", limit, per: "month" },
];
const onPlan = (plan: string, ...keys: string[]) => keys.map((key) => ({ key, plan }));

const api = {
  limits: month(100),
  plans: { pro: month(1_000), team: month(5_000) },
  overrides: [...onPlan("pro", "a", "b", "c"), { key: "vip", limits: month(7) }],
};
const NO_KEYS = { gainPlan: 0, losePlan: 0, changePlan: 0, changeOverride: 0, keepRunTimePlan: 0 };

async function setUp(t: TestContext, settings: object = { policies: { api } }) {
  const ports = { http: 0, grpc: 0, admin: 0 };
  const node = await startNode(t, await createConfiguration({ ...settings, ports }));
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  const folder = temporaryFolder("diff");

  function diff(next: object, flags: string[] = [], environment = {}) {
    writeFileSync(join(folder, "next.yaml"), JSON.stringify(next));
    return runHere(["config", "diff", "next.yaml", "--url", url, ...flags], environment, folder);
  }
  const countsFor = async (policy: object) =>
    JSON.parse((await diff({ policies: { api: policy } }, ["--json"])).stdout).policies[0].keys;
  return { ...node, diff, countsFor };
}

test("it exits 0 for the same policies, whatever the order of the rows and the changes made at run time", async (t) => {
  const node = await setUp(t);
  await node.override({ key: "a", blocked: true });
  await node.override({ key: "z", plan: "team" });

  const ended = { key: "old", plan: "pro", until: "2020-01-01T00:00:00Z" };
  const overrides = [ended, ...api.overrides.toReversed()];
  const { code, stdout } = await node.diff({ policies: { api: { ...api, overrides } } });
  assert.equal(code, 0);
  assert.match(stdout, /^next.yaml has the same policies/);
});

test("it exits 1, and shows the limits and the numbers of keys", async (t) => {
  const node = await setUp(t, { policies: { api, old: { limits: month(1) } } });
  const overrides = [...onPlan("team", "a", "d", "e"), { key: "vip", limits: month(8) }];
  const policies = { api: { ...api, limits: month(50), overrides }, new: { limits: month(2) } };

  const { code, stdout } = await node.diff({ policies });
  assert.equal(code, 1);
  assert.deepEqual(stdout.split("\n").slice(2), [
    "  api  2 keys lose their plan",
    "       1 key changes its plan",
    "       2 keys gain a plan",
    "       1 key has another override, block or end date",
    "       50 per month in UTC instead of 100 per month in UTC",
    "  new  a new policy: 2 per month in UTC",
    "  old  the policy is removed",
    "",
  ]);
  assert.deepEqual(await node.changes(), [], "it changes nothing");
});

test("a key without a row has the plan of its pattern", async (t) => {
  const withRows = (...overrides: object[]) => ({ ...api, overrides });
  const [pattern, row] = onPlan("pro", "org:*", "org:1");
  const node = await setUp(t, { policies: { api: withRows(pattern!, row!) } });

  assert.equal((await node.diff({ policies: { api: withRows(pattern!) } })).code, 0);
  const moved = withRows(pattern!, row!, ...onPlan("team", "org:2"));
  assert.deepEqual(await node.countsFor(moved), { ...NO_KEYS, changePlan: 1 });
  const { stdout } = await node.diff({ policies: { api: withRows(row!) } });
  assert.match(
    stdout,
    /1 key loses its plan\n +patterns or IP ranges among these, each for many keys: 1\n/,
  );
});

test("a plan from run time outlasts its row, but not the plan itself; a reload has the same counts", async (t) => {
  const node = await setUp(t);
  await node.override({ key: "a", plan: "pro" });
  await node.override({ key: "z", plan: "team" });

  const next = { ...api, plans: { pro: api.plans.pro }, overrides: api.overrides.slice(1) };
  const keys = { ...NO_KEYS, losePlan: 1, keepRunTimePlan: 1 };
  assert.deepEqual(await node.countsFor(next), keys);

  await node.service.reload({
    configuration: await createConfiguration({ policies: { api: next } }),
  });
  await eventually(async () => assert.deepEqual((await node.changes())[0]!.keys, keys));
  assert.equal((await node.diff({ policies: { api: next } })).code, 0);
});

test("it warns of a fresh count, and of a change that wins over the file", async (t) => {
  const node = await setUp(t, { policies: { api: { limits: month(100) } } });
  await node.call("PUT", "/policies/api", { definition: { limits: month(200) } });

  const limits = [{ algorithm: "fixed-window", limit: 5, window: "1h" }];
  const { stdout } = await node.diff({ policies: { api: { limits } } });
  assert.match(
    stdout,
    /hands out a fresh limit.*\n.*wins over the file, until `tidegate policy revert api`/,
  );
});

test("it names an option that the description of a limit leaves out", async (t) => {
  const node = await setUp(t, { policies: { api: { limits: month(100) } } });
  const limits = month(100).map((limit) => ({ ...limit, keepPrevious: true }));
  const { stdout } = await node.diff({ policies: { api: { limits } } });
  assert.match(stdout, /api {2}100 per month in UTC: keepPrevious is true instead of unset\n/);
});

test("credentials in the file match their hashes in the service", async (t) => {
  const settings = {
    policies: { api },
    forwardAuth: { gate: { policy: "api", key: "header:x-api-key" } },
  };
  const node = await setUp(t, settings);
  assert.doesNotMatch(JSON.stringify(await node.call("GET", "/file")), /"vip"/);
  assert.equal((await node.diff(settings)).code, 0);
});

test("it exits 2 for an invalid file, for a caller who sees only some policies, and without a service", async (t) => {
  const token = "a-token-for-only-one-policy";
  const tokenHash = `sha256:${hash("sha256", token)}`;
  const access = { callers: { team: { tokenHash, permissions: ["read"], policies: ["api"] } } };
  const node = await setUp(t, { policies: { api }, access });

  const outcomes = [
    [await node.diff({ policies: { api: { limits: [] } } }), /policies.api.limits/],
    [
      await node.diff({ policies: { api } }, [], { TIDEGATE_TOKEN: token }),
      /"read" for all policies/,
    ],
    [await node.service.drain().then(() => node.diff({ policies: { api } })), /nothing answers/],
  ] as const;
  for (const [outcome, message] of outcomes) {
    assert.partialDeepStrictEqual(outcome, { code: 2, stdout: "" });
    assert.match(outcome.stderr, message);
  }
});
