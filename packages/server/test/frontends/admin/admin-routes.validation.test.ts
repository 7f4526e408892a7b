// The admin API rejects a wrong change with a message that names the field, and its OpenAPI document agrees with it.
// A failed admin call rejects with "STATUS detail".

import assert from "node:assert/strict";
import { test } from "vitest";
import { ADMIN_ROUTES } from "../../../src/frontends/admin/admin-routes.ts";
import { assertValid, bucket, OPENAPI, startNode } from "./support.ts";

const callsOf = (paths: Record<string, object>) =>
  Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).map((method) => ({ method: method.toUpperCase(), path })),
  );

test("the OpenAPI document has exactly the routes of the admin API", () => {
  assert.deepEqual(callsOf(OPENAPI.paths), callsOf(ADMIN_ROUTES));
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

const WRONG_OVERRIDES: { fields: object; error: RegExp }[] = [
  { fields: { limits: bucket(-5) }, error: /400 limits\[0\].capacity must be .* got -5/ },
  { fields: { plan: "pro" }, error: /400 plan must be left out: the policy has no plans/ },
  { fields: { unlimited: true, only: true }, error: /400 only must be left out/ },
  { fields: {}, error: /400 The body must be an override with a plan, limits/ },
  { fields: { unlimited: true, limits: bucket(1) }, error: /400 unlimited must be left out/ },
  { fields: { blocked: true, key: "*a*" }, error: /400 key must be/ },
  { fields: { blocked: true, for: "soon" }, error: /400 for must be/ },
  {
    fields: { blocked: true, until: "2020-01-01T00:00:00Z" },
    error: /400 until must be in the future/,
  },
  { fields: { blocked: true, reason: " " }, error: /400 reason must be/ },
  { fields: { blockd: true }, error: /400 unknown key .*blocked/ },
];

test("a wrong override names its field, and is not recorded", async (context) => {
  const node = await startNode(context);

  for (const { fields, error } of WRONG_OVERRIDES) {
    await assert.rejects(node.override({ key: "a", ...fields }), error);
  }

  assert.deepEqual(await node.changes(), []);
});

test("an override in a misspelt policy names the right one, and is not recorded", async (context) => {
  const node = await startNode(context);

  await assert.rejects(node.override({ key: "a", blocked: true }, "apo"), /404 .*api/);

  assert.deepEqual(await node.changes(), []);
});

const WRONG_POLICIES: { fields: object; error: RegExp }[] = [
  { fields: { coordination: "hybrid" }, error: /400 .*coordination .*restart it with a Redis/ },
  {
    fields: { plans: { pro: bucket(0) } },
    error: /400 definition.plans.pro\[0\].capacity must be/,
  },
  { fields: { overrides: [] }, error: /400 definition.overrides must be left out/ },
  { fields: { overridesFile: "/etc/passwd" }, error: /400 unknown key "overridesFile"/ },
  { fields: { partition: "share" }, error: /400 .*partition must be left out/ },
];

test("a wrong policy names its field, and is not recorded", async (context) => {
  const node = await startNode(context);

  for (const { fields, error } of WRONG_POLICIES) {
    const definition = { limits: bucket(1), ...fields };
    await assert.rejects(node.call("PUT", "/policies/api", { definition }), error);
  }

  assert.deepEqual(await node.changes(), []);
});
