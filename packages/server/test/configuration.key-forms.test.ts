// A proxy frontend (forward auth or Envoy) builds its keys from parts joined by "|", such as IP|METHOD|PATH. An
// override that does not fit that form never matches. The service then warns, in the warnings of the file or in the
// summary of the change.

import assert from "node:assert/strict";
import { test } from "vitest";
import { findMisfit } from "../../control/src/changes/policy-rules.ts";
import { forwardAuthKey } from "../src/frontends/forward-auth/forward-auth-key.ts";
import { createPolicyRules } from "../src/frontends/frontends.ts";
import type { KeyPart } from "../src/frontends/key-parts.ts";
import { accepted, load, POLICIES } from "./config/support.ts";
import { adminOf } from "./frontends/admin/support.ts";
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
  // Without the header, the key is the address after a "|".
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
  // A limit that Envoy sends with the request has the key NAME|VALUE|WINDOW.
  {
    frontends: "envoy: { domains: { edge: { overridePolicy: api } } }",
    fitting: ["user|ann|*", "a|b|1d"],
    misfits: ["ann"],
  },

  // Quotas of Envoy. A rule without a `key` counts everything under "all".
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

test("of many settings without effect, only the first are listed", async () => {
  const overrides = Array.from({ length: 25 }, (_, index) => `{ key: u${index}, blocked: true }`);
  const { warnings } = await load(policyWith(`overrides: [${overrides}]`) + BY_IP_METHOD_PATH);
  // Twenty of the 25 are listed.
  assert.deepEqual(warnings.slice(20), ["5 more settings have no effect"]);
});
