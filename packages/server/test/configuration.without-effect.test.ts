// A setting or a change can be valid and still do nothing. The service then warns, in the warnings of the file or in
// the summary of the change. The main case is an override for a key that never occurs: a proxy frontend (forward auth
// or Envoy) builds its keys from parts joined by "|", such as IP|METHOD|PATH, and an override must fit that form.

import assert from "node:assert/strict";
import { test } from "vitest";
import { findMisfit } from "../../control/src/changes/policy-rules.ts";
import type { Environment } from "../src/config/environment.ts";
import { forwardAuthKey } from "../src/frontends/forward-auth/forward-auth-key.ts";
import { createPolicyRules } from "../src/frontends/frontends.ts";
import type { KeyPart } from "../src/frontends/key-parts.ts";
import { accepted, load, POLICIES, rejected } from "./config/support.ts";
import { adminOf, bucket } from "./frontends/admin/support.ts";
import { serveFiles } from "./frontends/envoy/support.ts";

// Sections of a file. Each frontend sends its requests to the policy "api".
const forwardAuth = (key: string) => `forwardAuth: { web: { policy: api, key: ${key} } }\n`;
const BY_IP_METHOD_PATH = forwardAuth("[ip, method, path]");
const envoyRule = (text: string) => `envoy: { domains: { edge: { descriptors: [${text}] } } }`;
const envoyQuota = (more: string) => `envoy: { quotas: [{ domain: edge, policy: api${more} }] }`;
const policyWith = (options: string) =>
  `policies: { api: { limits: [{ algorithm: token-bucket, capacity: 9, refill: 9/s }], ${options} } }\n`;

/** The keys and patterns in `fitting` can match a key of these frontends. Each of `misfits` causes a warning. */
const KEY_FORMS = [
  // Forward auth. It writes methods in upper case, normalizes paths, and counts IPv6 clients by /64.
  {
    frontends: BY_IP_METHOD_PATH,
    fitting: [
      "192.0.2.1|POST|/a",
      "192.0.2.1|*",
      "192.0.*",
      "*|/a",
      "*|GET|/",
      "192.0.2.1|GET|/a/*",
      "*",
    ],
    misfits: [
      "192.0.2.1",
      "192.0.2.0/24",
      "192.0.2.0/24|*",
      "2001:db8::1|*",
      "user:*",
      "*|get|/a",
      "*|/A",
    ],
  },
  {
    frontends: BY_IP_METHOD_PATH,
    fitting: ["2001:db8::/64|*"],
    misfits: ["*|/a/", "192.0.2.1|GET|a*", "192.0.2.1|GET|/a|*"],
  },
  {
    frontends: forwardAuth("ip"),
    fitting: ["192.0.2.1", "10.0.0.0/8", "2001:db8::/32"],
    misfits: ["ann", "2001:db8::1/128"],
  },
  {
    frontends: forwardAuth("header:X-User"),
    fitting: ["ann", "|192.0.2.1", "|*", "10.0.0.0/8"],
    misfits: ["ann|/a"],
  },

  // Rules of Envoy. The key has a part for each descriptor, unless its value is fixed or shared.
  {
    frontends: envoyRule("{ key: a, descriptors: [{ key: b, policy: api }] }"),
    fitting: ["x|y", "x|*"],
    misfits: ["x", "x|y|z"],
  },
  {
    frontends: envoyRule("{ key: a, value: x, descriptors: [{ key: b, policy: api }] }"),
    fitting: ["y"],
    misfits: ["x|y"],
  },
  { frontends: envoyRule("{ key: a, value: x, policy: api }"), fitting: ["*"], misfits: ["x"] },
  { frontends: envoyRule("{ key: a, shared: true, policy: api }"), fitting: ["*"], misfits: ["x"] },
  {
    frontends: "envoy: { domains: { edge: { overridePolicy: api } } }",
    fitting: ["user|ann|*", "a|b|1d"],
    misfits: ["ann"],
  },

  // Quotas of Envoy.
  { frontends: envoyQuota(""), fitting: ["all", "*"], misfits: ["ann"] },
  { frontends: envoyQuota(", key: user"), fitting: ["ann", "a|b"], misfits: [] },

  // With several frontends, a key must fit one of them. With none, any key can come.
  {
    frontends: BY_IP_METHOD_PATH + envoyRule("{ key: user, policy: api }"),
    fitting: ["ann", "192.0.2.1|GET|/"],
    misfits: ["a|b"],
  },
  { frontends: "", fitting: ["ann", "a|b"], misfits: [] },
] as const;

for (const { frontends, fitting, misfits } of KEY_FORMS) {
  test(`overrides in the file that ${frontends.trim() || "no proxy"} never matches`, async () => {
    const overrides = [...fitting, ...misfits].map((key) => ({ key, blocked: true }));
    const loaded = await load(policyWith(`overrides: ${JSON.stringify(overrides)}`) + frontends);

    accepted(loaded);
    const warnedIndexes = loaded.warnings.map(
      (text) => /overrides\[(\d+)\] has no effect/.exec(text)![1],
    );
    assert.deepEqual(
      warnedIndexes.map((index) => overrides[Number(index)]!.key),
      misfits,
    );
  });
}

test("every key that a forward auth endpoint builds fits its form", async () => {
  const key: KeyPart[] = ["header:x-user", "ip", "method", "path"];
  const configuration = accepted(await load(POLICIES + forwardAuth(JSON.stringify(key))));
  const forms = createPolicyRules(configuration).keyForms.get("api");
  const isOverride = false;

  for (const user of ["", "Ann|%*", "x".repeat(9_000)]) {
    for (const address of ["192.0.2.1:80", "2001:DB8::1", "::1", "nonsense"]) {
      for (const uri of ["/", "/A//b/?c", "/a%7Cb%25", "/a%3Fb%23", "/%C3%84%20"]) {
        const built = forwardAuthKey(configuration.forwardAuth.web!, {
          "x-user": user,
          "x-forwarded-for": address,
          "x-forwarded-method": "get",
          "x-forwarded-uri": uri,
        });
        assert.equal(findMisfit(forms, built, isOverride), undefined, built);
      }
    }
  }
});

test("a block, a reset and an explanation tell that a forward auth endpoint has no such key", async (context) => {
  const { service, http } = await serveFiles(context, {
    "tidegate.yaml": POLICIES + BY_IP_METHOD_PATH,
  });
  await service.ready();
  const admin = adminOf(service.addresses.admin.port);
  const problems = async () => (await admin.status()).nodes[0]!.problems.join();
  const key = "203.0.113.9";

  const block = await admin.override({ key, blocked: true });
  assert.match(block.summary, /^blocked, but it has no effect on forwardAuth.web, .*"IP\|\*"/);
  assert.match(
    await problems(),
    new RegExp(`^change #${block.revision} has no effect on forwardAuth.web`),
  );

  assert.match(
    (await admin.explain({ policy: "api", key })).summary,
    /cannot come from forwardAuth.web/,
  );
  for (const keyOrPattern of [key, `${key}|*`]) {
    const { summary } = await admin.call("POST", "/policies/api/reset", { key: keyOrPattern });
    assert.match(summary, /no effect on forwardAuth.web/);
  }

  // As a pattern that fits the form, the block works.
  assert.equal((await admin.undo(block)).summary, "removed");
  assert.equal((await admin.override({ key: `${key}|*`, blocked: true })).summary, "blocked");
  assert.equal(await problems(), "");
  const headers = { "x-forwarded-for": key, "x-forwarded-method": "GET", "x-forwarded-uri": "/" };
  assert.equal((await http("GET", "/forward-auth/web", undefined, { headers })).status, 429);

  // A reload changes the form of the keys, and the pattern no longer fits.
  await service.reload(await load(POLICIES + forwardAuth("[path, ip]")));
  assert.match(
    await problems(),
    /has no effect on forwardAuth.web, whose keys are PATH\|IP.*"\*\|IP"/,
  );
});

test("other changes that do less than they seem to tell so", async (context) => {
  const { service } = await serveFiles(context, { "tidegate.yaml": policyWith("shadow: true") });
  await service.ready();
  const { call, override } = adminOf(service.addresses.admin.port);
  const reset = async (key: string) => (await call("POST", "/policies/api/reset", { key })).summary;

  assert.match((await override({ key: "a", blocked: true })).summary, /but the policy has shadow/);
  assert.match(await reset("user:*"), /does not support patterns/);
  assert.equal(await reset("user:7"), "counts cleared");

  const put = (more: object) =>
    call("PUT", "/policies/new", { definition: { limits: bucket(1), ...more } });
  await assert.rejects(
    put({ blockFor: 15 }),
    /400 definition.blockFor must be a duration with its unit/,
  );
  assert.match((await put({ timeout: "20ms" })).summary, /ignores timeout/);
});

const REDIS = "store: redis://127.0.0.1:6379\n";
const anonymousMayCheck = (names: string) =>
  `access: { anonymous: { permissions: check, policies: ${names} } }`;
const blockedUntil = (year: number) =>
  policyWith(`overrides: [{ key: a, blocked: true, until: ${year}-01-01T00:00:00Z }]`);
const ruleReplacingApi = (more: string) =>
  POLICIES + envoyRule(`{ key: a, replaces: [api]${more} }`);
const NO_WARNING = /^$/;

const WARNINGS: readonly { text: string; environment?: Environment; warning: RegExp }[] = [
  // An override that has ended.
  {
    text: blockedUntil(2020),
    warning: /^policies.api.overrides\[0\] has no effect, because it ended at 2020-01-01/,
  },
  { text: blockedUntil(9999), warning: NO_WARNING },

  // A rule of Envoy that replaces a policy which no rule uses.
  {
    text: ruleReplacingApi(""),
    warning: /^replaces has no effect: .*"edge" has no rule with the policy "api"$/,
  },
  {
    text: ruleReplacingApi(", descriptors: [{ key: b, policy: api }]"),
    warning: NO_WARNING,
  },

  // Options for a store, without a store.
  {
    text: policyWith("timeout: 20ms"),
    warning: /^policies.api: .*"local" .* ignores timeout$/,
  },
  { text: REDIS + policyWith("timeout: 20ms"), warning: NO_WARNING },
  // onStoreFailure has an effect even without a store: clients follow it while the service is unavailable.
  { text: policyWith("onStoreFailure: deny"), warning: NO_WARNING },
  {
    text: policyWith("coordination: local, onStoreFailure: deny"),
    warning: NO_WARNING,
  },

  // A permission for a policy that does not exist.
  {
    text: POLICIES + anonymousMayCheck("[apj]"),
    warning: /^access: "apj" .* matches no policy.*did you mean api/,
  },
  { text: POLICIES + anonymousMayCheck("[api, a*]"), warning: NO_WARNING },

  // Trusted proxies matter only if the key has the address of the client.
  {
    text: POLICIES + forwardAuth("path, trustedHops: 1"),
    warning: /^forwardAuth.web.trustedHops has no effect/,
  },
  {
    text: POLICIES + forwardAuth("ip, trustedHops: [10.0.0.0/8]"),
    warning: NO_WARNING,
  },
  { text: POLICIES + forwardAuth("ip, trustedHops: 1"), warning: NO_WARNING },

  // A region that nothing uses.
  { text: POLICIES, environment: { TIDEGATE_REGION: "eu" }, warning: /^region has no effect/ },
  {
    text: REDIS + policyWith("regions: { eu: 1 }"),
    environment: { TIDEGATE_REGION: "eu" },
    warning: NO_WARNING,
  },

  // Unknown variables, except those that seem meant for something else.
  {
    text: POLICIES,
    environment: { TIDEGATE_REDIS_URL: "redis://a" },
    warning: /^TIDEGATE_REDIS_URL is not a Tidegate variable/,
  },
  {
    text: POLICIES,
    environment: { TIDEGATE_PORT: "9000" },
    warning: /^TIDEGATE_PORT is not a Tidegate variable/,
  },
  {
    text: POLICIES,
    environment: { TIDEGATE_SHOP_TOKEN: "a", TIDEGATE_VALKEY_PORT: "tcp://10.0.0.1:6379" },
    warning: NO_WARNING,
  },
];

for (const { text, environment = {}, warning } of WARNINGS) {
  test(`warns ${warning} for ${text.slice(-50).trim()} ${Object.keys(environment)}`, async () => {
    const loaded = await load(text, environment);
    accepted(loaded);
    assert.match(loaded.warnings.join(), warning);
  });
}

test("of many settings without effect, only the first are listed", async () => {
  const overrides = Array.from({ length: 25 }, (_, index) => `{ key: u${index}, blocked: true }`);
  const { warnings } = await load(policyWith(`overrides: [${overrides}]`) + BY_IP_METHOD_PATH);
  // Twenty of the 25 are listed.
  assert.deepEqual(warnings.slice(20), ["5 more settings have no effect"]);
});

for (const { text, problem } of [
  {
    text: policyWith("blockFor: 15"),
    problem: /blockFor must be a duration with its unit.*got 15/,
  },
  {
    text: POLICIES + envoyRule("{ key: a, alternative: true }"),
    problem: /alternative has no effect/,
  },
] as const) {
  test(`rejects ${problem}`, async () => assert.match(rejected(await load(text)).join(), problem));
}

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

test("expectedNodes is reported if no policy divides its limits", async () => {
  const warningsOf = async (answer: string) => {
    const file = `store: redis://127.0.0.1\nexpectedNodes: 3\n${policyWith(`onStoreFailure: ${answer}`)}`;
    return (await load(file)).warnings.join();
  };
  assert.match(await warningsOf("local"), /^expectedNodes has no effect/);
  assert.equal(await warningsOf("share"), "");
});
