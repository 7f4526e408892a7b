// Who may use the admin API. A caller has permissions for certain policies: "read" to look, "reset" to clear counts,
// and "admin" for everything. The right to check gives none of these. A failed call rejects with "STATUS detail".
// "trap 20" refers to the list of common mistakes in test/README.md.

import assert from "node:assert/strict";
import { type TestContext, test } from "vitest";
import type { Permission } from "../../../src/access/caller.ts";
import { hashToken } from "../../../src/access/token.ts";
import { ADMIN_ROUTES } from "../../../src/frontends/admin/admin-routes.ts";
import { adminOf, bucket, startNode } from "./support.ts";

const callerWith = (token: string, permissions: Permission[], policy: string) => ({
  permissions,
  policies: [policy],
  tokenHash: [hashToken(token)],
});

/** The token of each caller is its name. */
const CALLERS = {
  checker: callerWith("checker", ["check"], "api"),
  holder: callerWith("holder", ["hold"], "api"),
  reader: callerWith("reader", ["read"], "api"),
  support: callerWith("support", ["read", "reset"], "api"),
  apiAdmin: callerWith("apiAdmin", ["admin"], "api"),
  loginReader: callerWith("loginReader", ["read"], "login"),
  loginAdmin: callerWith("loginAdmin", ["admin"], "login"),
  readerOfAll: { permissions: ["read" as const], tokenHash: [hashToken("readerOfAll")] },
};

interface Call {
  readonly method: string;
  readonly route: string;
  readonly query?: string;
  readonly body?: object;
  /** Lists all policies that the caller may read, so any reader may call it. */
  readonly isOverview?: boolean;
  /** Changes nothing, although it is no GET. */
  readonly onlyReads?: boolean;
  /** The error that even the admin of "api" gets. */
  readonly adminError?: RegExp;
}

/** A valid call of each route. */
const CALLS: readonly Call[] = [
  { method: "GET", route: "/status", isOverview: true },
  { method: "GET", route: "/blocks", isOverview: true },
  { method: "GET", route: "/history", isOverview: true },
  { method: "GET", route: "/explain", query: "?policy=api&key=a" },
  { method: "GET", route: "/policies", isOverview: true },
  { method: "PUT", route: "/policies/{policy}", body: { definition: { limits: bucket(1) } } },
  { method: "DELETE", route: "/policies/{policy}", body: {} },
  { method: "GET", route: "/policies/{policy}/overrides" },
  { method: "PATCH", route: "/policies/{policy}/overrides", body: {} },
  { method: "PUT", route: "/policies/{policy}/overrides", body: { key: "a", blocked: true } },
  { method: "DELETE", route: "/policies/{policy}/overrides", body: { key: "a" } },
  {
    method: "PUT",
    route: "/policies/{policy}/settings",
    body: { key: "c", set: [{ unlimited: true }] },
  },
  {
    method: "POST",
    route: "/policies/{policy}/settings/preview",
    body: { key: "a", reason: undefined },
    onlyReads: true,
  },
  { method: "GET", route: "/policies/{policy}/keys" },
  {
    method: "POST",
    route: "/policies/{policy}/usage",
    body: { keys: ["a"], reason: undefined },
    onlyReads: true,
  },
  {
    method: "POST",
    route: "/policies/{policy}/grants",
    body: { key: "a", units: 1 },
    adminError: /400 .* a calendar window/,
  },
  { method: "POST", route: "/policies/{policy}/reset", body: { key: "a" } },
  { method: "POST", route: "/policies/{policy}/unblock", body: { key: "a" } },
  { method: "GET", route: "/file", adminError: /403 .* for all policies/ },
  { method: "GET", route: "/changes", isOverview: true },
  { method: "POST", route: "/changes/copy", body: {}, adminError: /403 .* for all policies/ },
  { method: "POST", route: "/changes/{id}/undo", body: {} },
];

/** Starts a node whose first change blocks the key "secret" in "api", and which has denied that key once. */
async function setUp(context: TestContext) {
  const node = await startNode(context, {
    access: { anonymous: { permissions: ["check"] }, callers: CALLERS },
  });
  const clientOf = (token?: string) => adminOf(node.service.addresses.admin.port, token ?? null);
  const block = await clientOf("apiAdmin").override({ key: "secret", blocked: true });
  const denialId = (await node.check("secret")).problem.instance;

  const callAs = (token: string | undefined, { method, route, query = "", body }: Call) => {
    const path = route.replace("{policy}", "api").replace("{id}", block.id);
    return clientOf(token).call(method, path + query, body);
  };
  return { clientOf, callAs, denialId };
}

test("the table of calls covers every route", () => {
  const routes = Object.entries(ADMIN_ROUTES).flatMap(([route, methods]) =>
    Object.keys(methods).map((method) => ({ method, route })),
  );
  assert.deepEqual(
    CALLS.map(({ method, route }) => ({ method, route })),
    routes,
  );
});

test("trap 20: a stranger, or a caller who may only check or hold, can make no admin call", async (context) => {
  const { callAs } = await setUp(context);

  for (const call of CALLS) {
    await assert.rejects(callAs(undefined, call), /401/);
    await assert.rejects(callAs("unknown", call), /401/);
    await assert.rejects(callAs("checker", call), /403/);
    await assert.rejects(callAs("holder", call), /403/);
  }
});

test("a reader may make every call that only reads, and no other", async (context) => {
  const { callAs } = await setUp(context);

  for (const call of CALLS) {
    const response = callAs("reader", call);
    if (call.route === "/file") await assert.rejects(response, /403 .* for all policies/);
    else if (call.method === "GET" || call.onlyReads) await response;
    else await assert.rejects(response, /403 reader lacks the permission "(admin|reset)"/);
  }
});

test("the admin of a policy may make every call for it", async (context) => {
  const { callAs } = await setUp(context);

  for (const call of CALLS) {
    const response = callAs("apiAdmin", call);
    if (call.adminError) await assert.rejects(response, call.adminError);
    else await response;
  }
});

for (const token of ["loginAdmin", "loginReader"]) {
  test(`${token} gets only overviews, which leave the policy "api" out`, async (context) => {
    const { callAs } = await setUp(context);

    for (const call of CALLS) {
      const response = callAs(token, call);
      if (call.isOverview) assert.doesNotMatch(JSON.stringify(await response), /"api"|secret/);
      else await assert.rejects(response, /403/);
    }
  });
}

test("another policy's admin learns nothing from the id of a denial, an export or a revision", async (context) => {
  const { clientOf, denialId } = await setUp(context);
  const { explain, call, undo } = clientOf("loginAdmin");

  await assert.rejects(explain({ id: denialId }), /403/);
  assert.doesNotMatch(await call<string>("GET", "/policies?format=yaml"), /api/);
  await assert.rejects(
    undo({ id: "1" }),
    /404 Change .* does not exist, or you do not have access/,
  );
});

test("the status has only the caller's policies, and says which it may change", async (context) => {
  const { clientOf } = await setUp(context);

  const readerStatus = await clientOf("reader").status();
  const adminStatus = await clientOf("apiAdmin").status();
  assert.deepEqual(readerStatus.mayChange, []);
  assert.deepEqual(adminStatus.mayChange, ["api"]);
  assert.equal(adminStatus.mayChangeAll, false);
  assert.deepEqual(
    readerStatus.traffic.map(({ policy }) => policy),
    ["api"],
  );
});

test("the permission reset allows a reset in its policies, and no other change", async (context) => {
  const { clientOf } = await setUp(context);
  const support = clientOf("support");
  const key = "ada";

  assert.equal((await support.call("POST", "/policies/api/reset", { key })).caller, "support");
  await assert.rejects(support.call("POST", "/policies/login/reset", { key }), /403/);
  await assert.rejects(support.override({ key, unlimited: true }), /403/);
  await assert.rejects(support.call("POST", "/changes/copy", {}), /403/);
  await assert.rejects(
    clientOf("readerOfAll").call("POST", "/policies/api/reset", { key }),
    /403 .*"reset"/,
  );
});
