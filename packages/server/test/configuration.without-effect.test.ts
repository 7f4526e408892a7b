// A setting or a change can be valid and still do nothing. The service then warns, in the warnings of the file or in
// the summary of the change. Each case of a file has the policy "api".

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Environment } from "../src/config/environment.ts";
import { accepted, load, POLICIES, rejected } from "./config/support.ts";
import { adminOf, bucket } from "./frontends/admin/support.ts";
import { serveFiles } from "./frontends/envoy/support.ts";

const forwardAuth = (options: string) => `forwardAuth: { web: { policy: api, ${options} } }\n`;
const envoyRule = (text: string) => `envoy: { domains: { edge: { descriptors: [${text}] } } }`;
const policyWith = (options: string) =>
  `policies: { api: { limits: [{ algorithm: token-bucket, capacity: 9, refill: 9/s }], ${options} } }\n`;
const REDIS = "store: redis://127.0.0.1:6379\n";
const anonymousMayCheck = (names: string) =>
  `access: { anonymous: { permissions: check, policies: ${names} } }`;
const blockedUntil = (year: number) =>
  policyWith(`overrides: [{ key: a, blocked: true, until: ${year}-01-01T00:00:00Z }]`);
const ruleReplacingApi = (more: string) =>
  POLICIES + envoyRule(`{ key: a, replaces: [api]${more} }`);

interface Case {
  readonly name: string;
  readonly text: string;
  readonly environment?: Environment;
}

const WITHOUT_EFFECT: readonly (Case & { warning: RegExp })[] = [
  {
    name: "an override that has ended",
    text: blockedUntil(2020),
    warning: /^policies.api.overrides\[0\] has no effect, because it ended at 2020-01-01/,
  },
  {
    name: "a rule of Envoy that replaces an unused policy",
    text: ruleReplacingApi(""),
    warning: /^replaces has no effect: .*"edge" has no rule with the policy "api"$/,
  },
  {
    name: "a timeout without a store",
    text: policyWith("timeout: 20ms"),
    warning: /^policies.api: .*"local" .* ignores timeout$/,
  },
  {
    name: "a permission for an unknown policy",
    text: POLICIES + anonymousMayCheck("[apj]"),
    warning: /^access: "apj" .* matches no policy.*did you mean api/,
  },
  {
    name: "trusted proxies, if the key has no address",
    text: POLICIES + forwardAuth("key: path, trustedHops: 1"),
    warning: /^forwardAuth.web.trustedHops has no effect/,
  },
  {
    name: "a region that no policy uses",
    text: POLICIES,
    environment: { TIDEGATE_REGION: "eu" },
    warning: /^region has no effect/,
  },
  {
    name: "an unknown variable with a URL",
    text: POLICIES,
    environment: { TIDEGATE_REDIS_URL: "redis://a" },
    warning: /^TIDEGATE_REDIS_URL is not a Tidegate variable/,
  },
  {
    name: "an unknown variable with a port",
    text: POLICIES,
    environment: { TIDEGATE_PORT: "9000" },
    warning: /^TIDEGATE_PORT is not a Tidegate variable/,
  },
  {
    name: "expectedNodes, if no policy divides its limits",
    text: `${REDIS}expectedNodes: 3\n${policyWith("onStoreFailure: local")}`,
    warning: /^expectedNodes has no effect/,
  },
];

for (const { name, text, environment = {}, warning } of WITHOUT_EFFECT) {
  test(`warns of ${name}`, async () => {
    const loaded = await load(text, environment);
    accepted(loaded);
    assert.match(loaded.warnings.join(), warning);
  });
}

const WITH_EFFECT: readonly Case[] = [
  { name: "an override that ends in the future", text: blockedUntil(9999) },
  {
    name: "a rule of Envoy that replaces a used policy",
    text: ruleReplacingApi(", descriptors: [{ key: b, policy: api }]"),
  },
  { name: "a timeout with a store", text: REDIS + policyWith("timeout: 20ms") },
  // Clients follow onStoreFailure while the service is unavailable.
  { name: "onStoreFailure without a store", text: policyWith("onStoreFailure: deny") },
  {
    name: "onStoreFailure in a local policy",
    text: policyWith("coordination: local, onStoreFailure: deny"),
  },
  { name: "a permission for known policies", text: POLICIES + anonymousMayCheck("[api, a*]") },
  {
    name: "a range of trusted proxies",
    text: POLICIES + forwardAuth("key: ip, trustedHops: [10.0.0.0/8]"),
  },
  { name: "a number of trusted proxies", text: POLICIES + forwardAuth("key: ip, trustedHops: 1") },
  {
    name: "a region that a policy uses",
    text: REDIS + policyWith("regions: { eu: 1 }"),
    environment: { TIDEGATE_REGION: "eu" },
  },
  {
    name: "variables that seem meant for something else",
    text: POLICIES,
    environment: { TIDEGATE_SHOP_TOKEN: "a", TIDEGATE_VALKEY_PORT: "tcp://10.0.0.1:6379" },
  },
  {
    name: "expectedNodes, if a policy divides its limits",
    text: `${REDIS}expectedNodes: 3\n${policyWith("onStoreFailure: share")}`,
  },
];

for (const { name, text, environment = {} } of WITH_EFFECT) {
  test(`does not warn of ${name}`, async () => {
    const loaded = await load(text, environment);
    accepted(loaded);
    assert.deepEqual(loaded.warnings, []);
  });
}

test("a duration without its unit is rejected", async () => {
  const problems = rejected(await load(policyWith("blockFor: 15")));
  assert.match(problems.join(), /blockFor must be a duration with its unit.*got 15/);
});

test("a rule of Envoy that is an alternative without a policy is rejected", async () => {
  const problems = rejected(await load(POLICIES + envoyRule("{ key: a, alternative: true }")));
  assert.match(problems.join(), /alternative has no effect/);
});

test("envoy.files reads a file of any name, and reports a skipped one", async (context) => {
  const limit = "{ unit: year, requests_per_unit: 5, replaces: [{ name: gone }] }";
  const { ask, warnings } = await serveFiles(context, {
    "tidegate.yaml": "envoy: { files: config }",
    "config/edge": `domain: edge\ndescriptors: [{ key: user, rate_limit: ${limit} }]`,
    "config/README.md": "Limits",
  });

  // The rule of the file without an extension applies: 4 of 5 requests are left.
  assert.equal(await ask("user=ann"), "OK 4");
  assert.match(warnings.join(), /no limit with the name "gone".*README.md" is not read/);
});

test("the summary of a change through the admin API says if it does less than it seems to", async (context) => {
  const { service, http } = await serveFiles(context, {
    "tidegate.yaml": policyWith("shadow: true"),
  });
  await service.ready();
  const { call, override } = adminOf(service.addresses.admin.port);
  const reset = async (key: string) => (await call("POST", "/policies/api/reset", { key })).summary;

  assert.match((await override({ key: "a", blocked: true })).summary, /but the policy has shadow/);
  assert.match(await reset("user:*"), /does not support patterns/);
  assert.equal(await reset("usr:7"), "this node found no counts; check the spelling of the key");
  assert.equal(await reset("a"), "counts cleared");
  await http("POST", "/v1/check", { policy: "api", key: "user:7" });
  assert.equal(await reset("user:7"), "counts cleared");

  const put = (more: object) =>
    call("PUT", "/policies/new", { definition: { limits: bucket(1), ...more } });
  await assert.rejects(
    put({ blockFor: 15 }),
    /400 definition.blockFor must be a duration with its unit/,
  );
  assert.match((await put({ timeout: "20ms" })).summary, /ignores timeout/);
});
