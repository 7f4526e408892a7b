// An export that is pasted into the file must not cut a policy off from its source.

import assert from "node:assert/strict";
import { test } from "vitest";
import { loadConfiguration } from "../../../src/configuration.ts";
import { accepted, inDirectory, POLICIES } from "../../config/support.ts";
import { bucket, startNode } from "./support.ts";

const ENVOY = "envoy: { files: edge.yaml }\n";
const EXPORT = "/policies?format=yaml";

/** Loads `yaml` beside a file of Envoy's rules with this `limit`, and a CSV file of overrides. */
function load(yaml: string, limit = 5) {
  const rule = `{ key: user, rate_limit: { unit: minute, requests_per_unit: ${limit} } }`;
  const files = {
    "tidegate.yaml": yaml,
    "edge.yaml": `{ domain: edge, descriptors: [${rule}] }`,
    "billing.csv": "key,plan\nann,pro\n",
  };
  return inDirectory(files, (directory) => loadConfiguration({ environment: {}, directory }));
}

/** Returns the settings that hold the policies. */
async function settingsOf(yaml: string) {
  const { host, ports, ...settings } = accepted(await load(yaml));
  return settings;
}

for (const own of [POLICIES, ""]) {
  test(`after an export, envoy.files still decide, ${own ? "beside" : "without"} other policies`, async (context) => {
    const node = await startNode(context, await settingsOf(own + ENVOY));
    await node.override({ key: "ann", blocked: true }, "edge.user");

    const text = await node.call<string>("GET", EXPORT);
    assert.match(text, /# Left out: 2 policies of envoy.files/);

    const loaded = await load(text + ENVOY, 9);
    const { policies } = accepted(loaded);
    assert.partialDeepStrictEqual(policies["edge.user"]!.limits, [{ limit: 9 }]);
    assert.equal(Object.hasOwn(policies, "api"), own !== "");
    assert.deepEqual(loaded.warnings, []);
  });
}

test("an imported policy that was replaced at run time is exported, and its file is reported", async (context) => {
  const node = await startNode(context, await settingsOf(ENVOY));
  await node.call("PUT", "/policies/edge.user", { definition: { limits: bucket(7) } });

  const loaded = await load((await node.call<string>("GET", EXPORT)) + ENVOY, 9);

  assert.deepEqual(accepted(loaded).policies["edge.user"]!.limits, bucket(7));
  assert.match(
    loaded.warnings.join(),
    /^the limit of edge.user in envoy.files \(9 per .* no effect/,
  );
});

test("a policy that only adds options to an imported limit gets a warning once the limits differ", async () => {
  const limits = "[{ algorithm: fixed-window, limit: 5, window: 1m }]";
  const yaml = `policies: { edge.user: { limits: ${limits}, shadow: true } }\n${ENVOY}`;

  assert.deepEqual((await load(yaml)).warnings, []);
  assert.equal((await load(yaml, 9)).warnings.length, 1);
});

test("the rows of a small overridesFile stay in a file", async (context) => {
  const plans = `plans: { pro: ${JSON.stringify(bucket(9))} }, overridesFile: billing.csv, limits`;
  const node = await startNode(context, await settingsOf(POLICIES.replace("limits", plans)));

  const text = await node.call<string>("GET", EXPORT);
  assert.match(text, /overridesFile: api.overrides.csv\n +# .*"billing.csv", keep that name/);

  const { policies } = accepted(await load(text.replace("api.overrides.csv", "billing.csv")));
  assert.deepEqual(policies.api!.overrides, [{ key: "ann", plan: "pro" }]);
});
