// The admin API exports the policies in force as YAML, to be pasted into tidegate.yaml. Some of them come from other
// files: from Envoy's rules in `envoy.files`, or from a CSV file of overrides. The export must not freeze a copy of
// those, or later edits of their files would have no effect. So the tests export, edit the source, and load again.

import assert from "node:assert/strict";
import { test } from "vitest";
import { loadConfiguration } from "../../../src/configuration.ts";
import { accepted, inDirectory, POLICIES } from "../../config/support.ts";
import { bucket, startNode } from "./support.ts";

const ENVOY_FILES = "envoy: { files: edge.yaml }\n";
const EXPORT_PATH = "/policies?format=yaml";

/** Loads `yaml` beside a CSV file of overrides, and a rule of Envoy that becomes the policy "edge.user". */
function load(yaml: string, { envoyLimit = 5 } = {}) {
  const rule = `{ key: user, rate_limit: { unit: minute, requests_per_unit: ${envoyLimit} } }`;
  const files = {
    "tidegate.yaml": yaml,
    "edge.yaml": `{ domain: edge, descriptors: [${rule}] }`,
    "billing.csv": "key,plan\nann,pro\n",
  };
  return inDirectory(files, (directory) => loadConfiguration({ environment: {}, directory }));
}

/** Returns the settings of a file without its addresses, so that the node listens on free ports. */
async function settingsOf(yaml: string) {
  const { host, ports, ...settings } = accepted(await load(yaml));
  return settings;
}

for (const otherPolicies of [POLICIES, ""]) {
  const relation = otherPolicies ? "beside" : "without";

  test(`after an export, envoy.files still decide, ${relation} other policies`, async (context) => {
    const node = await startNode(context, await settingsOf(otherPolicies + ENVOY_FILES));
    await node.override({ key: "ann", blocked: true }, "edge.user");

    const text = await node.call<string>("GET", EXPORT_PATH);
    assert.match(text, /# Left out: 2 policies of envoy.files/);

    const loaded = await load(text + ENVOY_FILES, { envoyLimit: 9 });
    const { policies } = accepted(loaded);
    assert.partialDeepStrictEqual(policies["edge.user"]!.limits, [{ limit: 9 }]);
    assert.equal(Object.hasOwn(policies, "api"), otherPolicies !== "");
    assert.deepEqual(loaded.warnings, []);
  });
}

test("an imported policy that was replaced at run time is exported, and its file is reported", async (context) => {
  const node = await startNode(context, await settingsOf(ENVOY_FILES));
  await node.call("PUT", "/policies/edge.user", { definition: { limits: bucket(7) } });

  const loaded = await load((await node.call<string>("GET", EXPORT_PATH)) + ENVOY_FILES, {
    envoyLimit: 9,
  });

  assert.deepEqual(accepted(loaded).policies["edge.user"]!.limits, bucket(7));
  assert.match(
    loaded.warnings.join(),
    /^the limit of edge.user in envoy.files \(9 per .* no effect/,
  );
});

test("a policy that only adds options to an imported limit gets a warning once the limits differ", async () => {
  const limits = "[{ algorithm: fixed-window, limit: 5, window: 1m }]";
  const yaml = `policies: { edge.user: { limits: ${limits}, shadow: true } }\n${ENVOY_FILES}`;

  assert.deepEqual((await load(yaml)).warnings, []);
  assert.equal((await load(yaml, { envoyLimit: 9 })).warnings.length, 1);
});

test("the rows of a small overridesFile stay in a file", async (context) => {
  const plans = `plans: { pro: ${JSON.stringify(bucket(9))} }, overridesFile: billing.csv, limits`;
  const node = await startNode(context, await settingsOf(POLICIES.replace("limits", plans)));

  const text = await node.call<string>("GET", EXPORT_PATH);
  assert.match(text, /overridesFile: api.overrides.csv\n +# .*"billing.csv", keep that name/);

  const { policies } = accepted(await load(text.replace("api.overrides.csv", "billing.csv")));
  assert.deepEqual(policies.api!.overrides, [{ key: "ann", plan: "pro" }]);
});
