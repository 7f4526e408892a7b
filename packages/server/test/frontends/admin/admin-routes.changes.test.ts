// The admin API changes a running node: it overrides keys, replaces policies, resets counts and grants extra units.
// Each change is recorded with an id and a rising number, its revision, and most can be undone. The policy "api" of
// startNode() is a bucket of 100 units that does not refill during a test. `node.check(key, cost, policy)` takes one
// unit of "api" by default, and a failed admin call rejects with "STATUS detail".

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { endOf } from "../../../../control/src/changes/change.ts";
import { ChangeLog } from "../../../../control/src/changes/change-log.ts";
import { hashToken } from "../../../src/access/token.ts";
import { ADMIN_ROUTES } from "../../../src/frontends/admin/admin-routes.ts";
import { findChange } from "../../../src/node/changes/past-changes.ts";
import { accepted, load } from "../../config/support.ts";
import { POLICIES } from "../../service-support.ts";
import { adminOf, assertValid, bucket, OPENAPI, startNode } from "./support.ts";

const callsOf = (paths: Record<string, object>) =>
  Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => ({ method: method.toUpperCase(), path })),
  );

test("the OpenAPI document has exactly the routes of the admin API", () => {
  assert.deepEqual(callsOf(OPENAPI.paths), callsOf(ADMIN_ROUTES));
});

test("an override keeps the count, is recorded, and is undone step by step", async (context) => {
  const node = await startNode(context);
  await node.check("a", 100);

  const raised = await node.override({ key: "a", limits: bucket(150), author: "ada" });
  // The 100 units stay taken: 150 - 100 - 1.
  assert.equal((await node.check("a")).remaining, 49);

  const blocked = await node.override({ key: "a", blocked: true, revision: 1 });
  assert.equal((await node.check("a")).limitName, "blocked");

  assert.partialDeepStrictEqual(raised, { author: "ada", caller: "local", reason: "a test" });
  // The override takes the name of the limit that it replaces, which refills at 1/365d.
  assert.deepEqual(blocked.before, { limits: [{ ...bucket(150)[0], name: "/365d" }] });
  assert.deepEqual(blocked.after, { blocked: true });

  await assert.rejects(node.undo(raised), /409 .* in #2: .* Undo that change first/);
  await node.undo(blocked);
  assert.equal((await node.check("a")).remaining, 48);

  await node.undo(raised);
  assert.partialDeepStrictEqual(await node.check("a"), { allowed: false, limit: 100 });

  const listed = (await node.changes()).map(({ revision, undoes, conflict }) => ({
    revision,
    undoes,
    conflict,
  }));
  assert.deepEqual(listed, [
    { revision: 4, undoes: raised.id, conflict: false },
    { revision: 3, undoes: blocked.id, conflict: false },
    { revision: 2, undoes: undefined, conflict: false },
    { revision: 1, undoes: undefined, conflict: false },
  ]);
});

test("a change never replaces one that its author has not seen", async (context) => {
  const node = await startNode(context);
  await node.override({ key: "a", blocked: true, author: "ada" });

  for (const staleRevision of [{}, { revision: 0 }]) {
    await assert.rejects(
      node.override({ key: "a", unlimited: true, ...staleRevision }),
      /409 .* by ada .* revision 1 /,
    );
  }

  await assert.rejects(
    node.override({ key: "a", unlimited: true, revision: 9 }),
    /409 revision must/,
  );
  await node.override({ key: "b", unlimited: true, revision: 0 });
});

test("a policy can be added, replaced and reverted, and keeps its overrides", async (context) => {
  const node = await startNode(context);
  await node.override({ key: "bad-*", blocked: true });

  // "api" replaces a policy of the file. "constructor" is new, and is also a property of every object.
  for (const policy of ["api", "constructor"]) {
    await node.call("PUT", `/policies/${policy}`, { definition: { limits: bucket(7) } });
    await node.status();
    assert.equal((await node.check("a", 1, policy)).remaining, 6);
    assert.equal((await node.check("bad-1")).allowed, false);
    assert.equal(
      (await node.status()).traffic.find((traffic) => traffic.policy === policy)?.allowed,
      1,
    );
    await node.call("DELETE", `/policies/${policy}`, {});
  }

  // The limit of the file is back, and has counted one check above and this one.
  assert.equal((await node.check("a")).remaining, 98);
  assert.equal((await node.check("a", 1, "constructor")).status, 404);
  await assert.rejects(node.call("DELETE", "/policies/api", {}), /404 .* edit the file/);
});

test("when an override ends, that of the file applies again", async (context) => {
  const policies = { api: { ...POLICIES.api!, overrides: [{ key: "a", blocked: true }] } };
  const node = await startNode(context, { policies });

  const change = await node.override({ key: "a", unlimited: true, for: "300ms" });

  assert.deepEqual(change.before, { blocked: true });
  await eventually(async () => assert.equal((await node.check("a")).limitName, "blocked"));
});

test("the reset of a key that looks like a pattern clears that key, with a note", async (context) => {
  const node = await startNode(context);
  for (const key of ["*", "user:*", "10.0.0.0/8"]) {
    await node.check(key, 30);
    const { summary } = await node.call("POST", "/policies/api/reset", { key });
    assert.match(summary, /only for this exact key/);
    assert.equal((await node.check(key)).remaining, 99);
  }
});

test("a long key is blocked and reset by the hash that lists show", async (context) => {
  const node = await startNode(context);
  const long = "k".repeat(2_000);
  const { key } = await node.check(long, 30);

  const reset = await node.call("POST", "/policies/api/reset", { key });
  assert.partialDeepStrictEqual(reset.before, [{ remaining: 70 }]);
  await assert.rejects(node.undo(reset), /409 A reset cannot be undone/);
  assert.equal((await node.check(long)).remaining, 99);

  await node.override({ key, blocked: true });
  assert.equal((await node.check(long)).allowed, false);
});

test("a wrong change names its field, and is not recorded", async (context) => {
  const node = await startNode(context);
  const overrides: { fields: object; error: RegExp }[] = [
    { fields: { limits: bucket(-5) }, error: /400 limits\[0\].capacity must be .* got -5/ },
    { fields: { plan: "pro" }, error: /400 plan must be left out: the policy has no plans/ },
    { fields: { unlimited: true, only: true }, error: /400 only must be left out/ },
    { fields: {}, error: /400 The body must be .* exactly one of/ },
    { fields: { blocked: true, key: "*a*" }, error: /400 key must be/ },
    { fields: { blocked: true, for: "soon" }, error: /400 for must be/ },
    {
      fields: { blocked: true, until: "2020-01-01T00:00:00Z" },
      error: /400 until must be in the future/,
    },
    { fields: { blocked: true, reason: " " }, error: /400 reason must be/ },
    { fields: { blockd: true }, error: /400 unknown key .*blocked/ },
  ];
  for (const { fields, error } of overrides) {
    await assert.rejects(node.override({ key: "a", ...fields }), error);
  }

  const policies: { fields: object; error: RegExp }[] = [
    { fields: { coordination: "hybrid" }, error: /400 .*coordination .*restart it with a Redis/ },
    {
      fields: { plans: { pro: bucket(0) } },
      error: /400 definition.plans.pro\[0\].capacity must be/,
    },
    { fields: { overrides: [] }, error: /400 definition.overrides must be left out/ },
    { fields: { overridesFile: "/etc/passwd" }, error: /400 unknown key "overridesFile"/ },
    { fields: { partition: "share" }, error: /400 .*partition must be left out/ },
  ];
  for (const { fields, error } of policies) {
    await assert.rejects(
      node.call("PUT", "/policies/api", { definition: { limits: bucket(1), ...fields } }),
      error,
    );
  }

  await assert.rejects(node.override({ key: "a", blocked: true }, "apo"), /404 .*api/);
  assert.deepEqual(await node.changes(), []);
});

test("the export is a valid file with the same policies", async (context) => {
  const node = await startNode(context);
  const limits = [
    { algorithm: "burst", rate: "10/s", upTo: "20/s", for: "5s" },
    {
      algorithm: "calendar-window",
      limit: 9,
      per: "year",
      startsOn: "04-01",
      name: "007",
      soft: true,
    },
  ];
  await node.call("PUT", "/policies/api", {
    definition: { limits, plans: { pro: bucket(3) }, blockFor: "1m" },
  });
  // These keys change their meaning in YAML unless they are quoted.
  for (const key of ["0123", "*: #", "null"]) {
    await node.override({ key, limits: bucket(2), for: "1d" });
  }

  const text = await node.call<string>("GET", "/policies?format=yaml");
  const { policies } = accepted(await load(text));
  const importer = await startNode(context, { policies });

  // The second node has all of it from its file, so the fields that tell where a setting came from differ.
  const withoutOrigins = (policyList: object) =>
    JSON.stringify(policyList, (name, value) =>
      name === "origin" || name === "difference" ? undefined : value,
    );
  assert.equal(withoutOrigins(await importer.policies()), withoutOrigins(await node.policies()));
});

const quota = (limit: number, per = "year") => [
  { algorithm: "calendar-window", name: per, limit, per },
];
const PAID = { limits: quota(10), plans: { pro: quota(100, "month") } };

test("a grant and an explanation use the plan of the key's last charge", async (context) => {
  const { service, http } = await startNode(context, {
    access: {
      anonymous: { permissions: ["check", "choose"] },
      callers: { support: { tokenHash: [hashToken("support")], permissions: ["read", "admin"] } },
    },
  });
  const admin = adminOf(service.addresses.admin.port, "support");
  await admin.call("PUT", "/policies/paid", { definition: PAID });
  await http("POST", "/v1/check", { policy: "paid", key: "a", plan: "pro" });
  await admin.call("POST", "/policies/paid/grants", { key: "a", units: 5 });
  const { limits } = await admin.explain({ policy: "paid", key: "a" });
  assert.partialDeepStrictEqual(limits, [{ limit: 105 }]);

  await http("POST", "/v1/check", { policy: "paid", key: "a", plan: "pro", cost: 99 });
  // The key has now used 100 units. With a limit of 20, grants of 5 + 5 leave nothing, and 80 more leave 10.
  await admin.override({ key: "a", limits: quota(20, "month") }, "paid");
  const grant = (units: number) => admin.call("POST", "/policies/paid/grants", { key: "a", units });
  assert.match((await grant(5)).summary, /^5 more .*; 0 left$/);
  assert.equal((await grant(80)).remaining, 10);

  // The key may have upgraded since its last charge, so the grant must outlast the day.
  const definition = { limits: quota(1, "day"), plans: { ...PAID.plans, free: quota(10, "day") } };
  await admin.call("PUT", "/policies/tiers", { definition });
  await http("POST", "/v1/check", { policy: "tiers", key: "a", plan: "free" });
  const { summary } = await admin.call("POST", "/policies/tiers/grants", { key: "a", units: 5 });
  assert.match(summary, /^5 more for "day" until \d+-\d+-01T/);

  // An end just after midnight must not give a daily plan the units again tomorrow.
  // The last summary names that midnight in brackets.
  const midnight = /\((\S+) if/.exec(summary)![1]!;
  const late = { key: "a", units: 5, periodEnd: midnight.replace("T00:00", "T00:30") };
  const change = await admin.call("POST", "/policies/tiers/grants", late);
  assert.partialDeepStrictEqual(change.after, {
    periodEnd: late.periodEnd,
    period: { end: midnight },
  });
  assert.equal(endOf({ ...change, wasSet: false, isSet: true }), Date.parse(late.periodEnd));
});

test("each kind of change survives a restart, and a damaged file stops the start", async (context) => {
  const data = { directory: temporaryFolder("admin"), counts: false };
  const original = await startNode(context, { data });
  await original.override({ key: "a", blocked: true });
  await original.call("PUT", "/policies/paid", { definition: PAID });
  await original.override({ key: "a", plan: "pro" }, "paid");
  await original.call("POST", "/policies/paid/grants", { key: "a", units: 5 });
  await original.undo(await original.call("POST", "/policies/paid/grants", { key: "a", units: 2 }));
  await original.service.drain();

  const restarted = await startNode(context, { data });
  assert.equal((await restarted.check("a")).allowed, false);
  // The plan "pro" has 100 units, and the grant of 5 was not undone.
  assert.equal((await restarted.check("a", 1, "paid")).limit, 105);
  await restarted.service.drain();

  writeFileSync(join(data.directory, "port-0/tidegate.db"), "no database");
  await assert.rejects(startNode(context, { data }), /tidegate\.db cannot be read.* Restore it/);
});

test("a change that cannot be saved is rejected", async (context) => {
  const node = await startNode(context, {
    // A file cannot serve as a directory.
    data: { directory: import.meta.filename, counts: false },
  });
  await assert.rejects(
    node.override({ key: "a", blocked: true }),
    /503 Nothing was changed.* set data.directory/,
  );
  assert.equal((await node.check("a")).allowed, true);
});

test("a number that both sides of a partition have used names no change, and the ids do", async (context) => {
  const node = await startNode(context);
  const other = await startNode(context);
  const blockOfA = await node.override({ key: "a", blocked: true });
  const blockOfB = await other.override({ key: "b", blocked: true });
  // Each node has given its change the revision 1. This is their log after the partition has healed.
  const merged = new ChangeLog("");
  for (const change of [blockOfA, blockOfB]) merged.add({ ...change, wasSet: false, isSet: true });

  const find = (name: string) => findChange(merged, name, () => true);
  assert.throws(() => find("1"), RegExp(`${blockOfA.id} .*"a".* or ${blockOfB.id} .*"b"`));
  assert.equal(find(blockOfB.id).key, "b");
  // On one node, the number is enough. "%231" is "#1" in a URL.
  assert.partialDeepStrictEqual(await other.undo({ id: "%231" }), { key: "b", undoesRevision: 1 });

  merged.compactedAt = blockOfA.at;
  assert.throws(() => find("2"), /Changes that ended before .* are deleted/);
});

/** Returns a body that the route accepts. */
function bodyFor(method: string, path: string): object | undefined {
  if (method === "GET") return undefined;

  const hasKey = /overrides|reset|unblock|grants/.test(path) && method !== "PATCH";
  const value = hasKey ? { blocked: true } : { definition: { limits: bucket(1) } };
  return {
    ...(hasKey && { key: "a" }),
    ...(path.endsWith("grants") && { units: 1 }),
    ...(method === "PUT" && value),
  };
}

/** The callers of the next test. The token of each is its name. */
const CALLERS = {
  check: { permission: "check", policy: "api" },
  hold: { permission: "hold", policy: "api" },
  loginAdmin: { permission: "admin", policy: "login" },
  apiAdmin: { permission: "admin", policy: "api" },
  reader: { permission: "read", policy: "api" },
  loginReader: { permission: "read", policy: "login" },
} as const;

test("trap 20: each admin call needs the permission read or admin for its policy", async (context) => {
  const callers = Object.entries(CALLERS).map(([name, { permission, policy }]) => {
    return [name, { permissions: [permission], policies: [policy], tokenHash: [hashToken(name)] }];
  });
  const node = await startNode(context, {
    access: { anonymous: { permissions: ["check"] }, callers: Object.fromEntries(callers) },
  });
  const clientOf = (token?: string) => adminOf(node.service.addresses.admin.port, token);
  const { id } = await clientOf("apiAdmin").override({ key: "secret", blocked: true });
  const { instance } = (await node.check("secret")).problem;
  await assert.rejects(clientOf("loginAdmin").explain({ id: instance }), /403/);

  for (const { method, path: template } of callsOf(ADMIN_ROUTES)) {
    const path = template
      .replace("{policy}", "api")
      .replace("{id}", id)
      .replace("explain", "explain?policy=api&key=a");
    const callAs = (token?: string) => clientOf(token).call(method, path, bodyFor(method, path));

    for (const token of [undefined, "unknown"]) await assert.rejects(callAs(token), /401/);
    for (const token of ["check", "hold"]) await assert.rejects(callAs(token), /403/);

    // Callers of another policy may read the general lists, which then leave this policy out.
    const isGeneralList = path === template && method === "GET";
    for (const token of ["loginAdmin", "loginReader"]) {
      if (isGeneralList) assert.doesNotMatch(JSON.stringify(await callAs(token)), /"api"|secret/);
      else await assert.rejects(callAs(token), /403/);
    }

    if (method === "GET") await callAs("reader");
    else await assert.rejects(callAs("reader"), /403 reader lacks the permission "(admin|reset)"/);

    // The admin of "api" may make every call, but two fail for other reasons: "api" has no calendar window for a grant,
    // and a copy needs the permission for all policies.
    const byApiAdmin = callAs("apiAdmin");
    if (path.endsWith("grants")) await assert.rejects(byApiAdmin, /400 .* a calendar window/);
    else if (path === "/changes/copy") await assert.rejects(byApiAdmin, /403 .* for all policies/);
    else await byApiAdmin;
  }

  assert.doesNotMatch(
    await clientOf("loginAdmin").call<string>("GET", "/policies?format=yaml"),
    /api/,
  );
  const readerStatus = await clientOf("reader").status();
  const adminStatus = await clientOf("apiAdmin").status();
  assert.deepEqual(readerStatus.mayChange, []);
  assert.deepEqual(adminStatus.mayChange, ["api"]);
  assert.equal(adminStatus.mayChangeAll, false);
  assert.deepEqual(
    readerStatus.traffic.map(({ policy }) => policy),
    ["api"],
  );
  await assert.rejects(
    clientOf("loginAdmin").undo({ id: "1" }),
    /404 Change .* does not exist, or you do not have access/,
  );
});

test("the overrides of the file are not searched again for each change in force", async (context) => {
  // The getter counts how often the node looks at the override of the file.
  let reads = 0;
  const written = {
    blocked: true,
    get key() {
      reads += 1;
      return "written";
    },
  };
  const node = await startNode(context, {
    policies: { api: { ...POLICIES.api!, overrides: [written] } },
  });

  const readsPerChange: number[] = [];
  for (const key of "abcd") {
    reads = 0;
    await node.override({ key, blocked: true });
    readsPerChange.push(reads);
  }

  // The fourth change costs no more than the second.
  assert.equal(readsPerChange[3], readsPerChange[1]);
});

test("the document rejects an empty author or key, as the service does", async (context) => {
  const node = await startNode(context);
  const { requestBody } = OPENAPI.paths["/policies/{policy}/reset"]!.post!;
  for (const fields of [{ key: "" }, { key: "a", author: "" }]) {
    assert.throws(
      () => assertValid(requestBody!, { reason: "a test", ...fields }),
      /fewer than 1|pattern/,
    );
    await assert.rejects(
      node.call("POST", "/policies/api/reset", fields),
      /400 (key|author) must be/,
    );
  }
});
