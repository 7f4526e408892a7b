// Tidegate reads the files of envoyproxy/ratelimit, and turns each of their limits into a policy, such as "edge.user".
// The tests cover the meaning of these files, their import, reloads and mistakes. ask() takes descriptors such as
// "user=ann", and returns the code and the remaining units of each. A bare "OK" means that no limit applies.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { formatProblem } from "tidegate-schema";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { systemTimers } from "../../../../../control/src/base/timers.ts";
import { importConfig } from "../../../../src/cli/config/config-import.ts";
import { followFile } from "../../../../src/cli/serve/follow-file.ts";
import { loadConfiguration } from "../../../../src/configuration.ts";
import type { LimiterSettings } from "../../../../src/node/policy-settings.ts";
import { descriptor, requestOf, serveFiles, writeFiles } from "../support.ts";

/** A rule for each feature of the format. `&century` names a limit of 10, and `<<: *century` copies it. */
const EDGE = `---
domain: edge
descriptors:
  - key: path
    rate_limit: &century { unit: YEAR, unit_multiplier: 100, requests_per_unit: 10 }
  - { key: path, value: /shop/*/photos*, rate_limit: { <<: *century, requests_per_unit: 20 } }
  - { key: path, value: /shop/*, share_threshold: true, rate_limit: { <<: *century, requests_per_unit: 30 } }
  - { key: path, value: /shop/cart, descriptors: [{ key: user, value: , rate_limit: *century }] }
  - { key: user, detailed_metric: true, rate_limit: { <<: *century, name: per user } }
  - { key: user, value: 007, rate_limit: { unlimited: true } }
  - { key: user, value: bot, rate_limit: { unit: second, requests_per_unit: 0 } }
  - { key: user_bot, shadow_mode: yes, rate_limit: { <<: *century, requests_per_unit: 1 } }
  - { key: model, quota_mode: true, rate_limit: { <<: *century, requests_per_unit: 1 } }
`;
const withRule = (rule: string) => `{ domain: edge, descriptors: [${rule}] }`;
/** The files of a service that reads this text as its only file of limits. */
const inFile = (text: string) => ({ "tidegate.yaml": "envoy: { files: a.yaml }", "a.yaml": text });
const FILES = {
  "tidegate.yaml": "envoy: { files: config }",
  "config/edge.yaml": EDGE,
  // Kubernetes keeps such a copy in a mounted folder. It must be ignored, as must the README.
  "config/..data/edge.yaml": EDGE,
  "config/README.md": "Limits",
  "config/a/staff.yml": withRule(
    "{ key: staff, rate_limit: { unlimited: true, replaces: [{ name: per user }] } }",
  ),
};

test("the files keep their meaning", async (context) => {
  const { ask, call, warnings } = await serveFiles(context, FILES);

  // An answer has the code and the remaining units of each descriptor. The counts carry over from row to row.
  for (const { descriptors, expected } of [
    // Each value has its own count, except under share_threshold.
    { descriptors: "path=/a, path=/b", expected: "OK 9, OK 9" },
    { descriptors: "path=/shop/1/photos/2, path=/shop/2/photos", expected: "OK 19, OK 19" },
    { descriptors: "path=/shop/1, path=/shop/2", expected: "OK 28, OK 28" },
    {
      descriptors: "path=/shop/cart, path=/shop/cart user=ann, path=/a user=ann",
      expected: "OK, OK 9, OK",
    },
    // The staff rule replaces the limit per user. 007 is a text, and differs from 7.
    { descriptors: "user=ann, staff=yes", expected: "OK, OK" },
    { descriptors: "user=ann, user=007, user=7", expected: "OK 9, OK, OK 9" },
    { descriptors: "user=bot", expected: "OVER_LIMIT 0" },
    // Shadow mode does not deny.
    { descriptors: "user_bot=1", expected: "OK 0" },
    { descriptors: "user_bot=1, user=ann", expected: "OK 0, OK 8" },
    // Quota mode denies only if all quotas of the request are used up.
    { descriptors: "model=a", expected: "OK 0" },
    { descriptors: "model=a, model=b, user=ann", expected: "OK 0, OK 0, OK 7" },
    { descriptors: "model=a, model=b, user=ann", expected: "OVER_LIMIT 0, OVER_LIMIT 0, OK 7" },
  ]) {
    assert.equal(await ask(...descriptors.split(", ")), expected, descriptors);
  }
  assert.equal((await call(requestOf("user=ann"))).responseHeadersToAdd, undefined);
  assert.match(warnings.join(), /^config.edge.yaml:9:\d+: detailed_metric has no effect/);
});

test("a limit that Envoy sends shares the count and the blocks of a rule with its unit", async (context) => {
  const yearly = (count: number) => `rate_limit: { unit: year, requests_per_unit: ${count} }`;
  const rules = `{ key: user, ${yearly(2)} }, { key: guest, ${yearly(0)} },
    { key: trial, shadow_mode: true, ${yearly(1)} },
    { key: team, rate_limit: { unit: year, requests_per_unit: 2, name: teams } }`;
  const { ask, http } = await serveFiles(context, {
    "tidegate.yaml":
      "{ envoy: { files: a.yaml }, access: { anonymous: { permissions: [check, block] } } }",
    "a.yaml": withRule(rules),
  });
  const withLimit = (entries: string, requestsPerUnit: number, unit = "YEAR") =>
    descriptor(entries, { limit: { requestsPerUnit, unit } });
  const block = { policy: "edge.user", key: "bot", duration: "1h" };
  assert.equal((await http("POST", "/v1/block", block)).text, "{}");

  for (const { descriptors, expected } of [
    // Ann's yearly count grows under the rule's limit of 2 and the sent one of 5. A month has its own count.
    { descriptors: ["user=ann"], expected: /^OK 1$/ },
    { descriptors: [withLimit("user=ann", 5)], expected: /^OK 3$/ },
    { descriptors: ["user=ann"], expected: /^OVER_LIMIT 0$/ },
    { descriptors: [withLimit("user=ann", 5), "user=ann"], expected: /^OK 1, OK 1$/ },
    { descriptors: [withLimit("user=ann", 5, "MONTH")], expected: /^OK 4$/ },
    // The block applies to a sent limit too.
    { descriptors: [withLimit("user=bot", 5)], expected: /^OVER_LIMIT/ },
    // Rules with a name, with a limit of 0, and in shadow mode.
    { descriptors: ["team=a", withLimit("team=b", 9)], expected: /^OK 1, OK 8$/ },
    { descriptors: [withLimit("team=a", 9)], expected: /^OK 7$/ },
    { descriptors: [withLimit("guest=a", 5)], expected: /^OK 4$/ },
    { descriptors: [withLimit("trial=a", 0)], expected: /^OK 0$/ },
  ] as const) {
    assert.match(await ask(...descriptors), expected, JSON.stringify(descriptors));
  }
});

test("each unit comes back in the status", async (context) => {
  const units = ["second", "minute", "hour", "day", "week", "month", "year"];
  const rules = units.map(
    (unit) => `{ key: ${unit}, rate_limit: { unit: ${unit}, requests_per_unit: 5 } }`,
  );
  const { call } = await serveFiles(context, {
    ...FILES,
    "config/edge.yaml": withRule(rules.join()),
  });

  const { statuses } = await call(requestOf(...units));

  assert.deepEqual(
    statuses.map(({ currentLimit }) => currentLimit),
    units.map((unit) => ({ requestsPerUnit: 5, unit: unit.toUpperCase() })),
  );
});

test("config import prints a file with the same configuration", async (context) => {
  const { source, configuration } = await serveFiles(context, FILES);
  const printed: string[] = [];
  const streams = {
    stdout: { write: (text: string) => printed.push(text) },
    stderr: { write() {} },
  };

  assert.throws(() => importConfig(["missing"], { ...source, ...streams }), { exitCode: 2 });
  assert.equal(importConfig(["config"], { ...source, ...streams }), 0);

  const imported = await serveFiles(context, { "tidegate.yaml": printed.join("") });
  const { sources: _, ...settings }: LimiterSettings = configuration;
  assert.deepEqual(imported.configuration, settings);
});

test("a name that is too long keeps its end, and a route without a host has a plain key", async (context) => {
  const route = "httproute/shop/checkout/rule/0/match/0/*";
  const limit = "rate_limit: { unit: year, requests_per_unit: 9 }";
  const below = (key: string) => `descriptors: [{ key: ${key}, ${limit} }]`;
  const { ask, configuration, http } = await serveFiles(context, {
    "tidegate.yaml": "envoy: { files: a.yaml }",
    "a.yaml": withRule(`
      { key: "${route}", value: "${route}", ${below("rule-1-match-0")} },
      { key: service, value: ${"long-".repeat(12)}name, ${below("customer")} }`),
  });

  const names = Object.keys(configuration.policies);
  const withoutHash = (name: string) => name.replace(/-[\da-f]{8}$/, "");
  assert.deepEqual(names.map(withoutHash), [
    "edge.httproute-shop-checkout-r0m0.r1m0",
    `${"long-".repeat(8)}name.customer`,
    "edge-overrides",
  ]);

  assert.equal(await ask(`${route}=${route} rule-1-match-0=ann`), "OK 8");
  const { json } = await http("POST", "/v1/check", { policy: names[0], key: "ann" });
  assert.equal((json as { remaining: number }).remaining, 7);
});

test("the ConfigMaps of a manifest are unpacked", async (context) => {
  const configMap = (data: object) => JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", data });
  const plain = await serveFiles(context, inFile(EDGE));
  const entries = { "edge.yaml": EDGE, "statsd.conf": "mappings: []" };

  // A ConfigMap alone, among other documents, and in a List.
  for (const manifest of [
    `kind: ConfigMap\ndata:\n  edge.yaml: |\n${EDGE.replace(/^/gm, "    ")}`,
    `---\nkind: Service\n---\n${configMap(entries)}\n---\n`,
    `{ "kind": "List", "items": [${configMap(entries)}] }`,
  ]) {
    const unpacked = await serveFiles(context, inFile(manifest));
    assert.deepEqual(unpacked.configuration, plain.configuration);
  }
});

test("fileDefaults apply to the policies of the files, and a policy of the same name replaces one", async (context) => {
  const { ask } = await serveFiles(context, {
    ...FILES,
    "tidegate.yaml": `
envoy: { files: [config/edge.yaml], fileDefaults: { shadow: true } }
policies: { edge.user: { limits: [{ algorithm: token-bucket, capacity: 77, refill: 1/1d }] } }`,
  });
  assert.equal(await ask("user=bot", "user=ann"), "OK 0, OK 76");
});

test("new and edited files apply while the service runs, and counts stay", async (context) => {
  const { ask, source, service, log } = await serveFiles(context, FILES);
  context.onTestFinished(followFile(source, systemTimers, service.reload).stop);
  const write = (name: string, text: string) =>
    writeFileSync(join(source.directory, "config", name), text);
  await ask("user=ann");

  write("edge.yaml", `${EDGE}  - { kye: a }`);
  await eventually(() => assert.match(JSON.stringify(log.lines), /not applied.*kye/));

  write("edge.yaml", EDGE.replace("per_unit: 10", "per_unit: 15"));
  await eventually(() => assert.match(JSON.stringify(log.lines), /reloaded the policies/));
  assert.equal(await ask("user=ann"), "OK 13");

  // A limit without requests_per_unit is 0.
  write("new.yaml", withRule("{ key: new, rate_limit: { unit: day } }"));
  await eventually(async () => assert.equal(await ask("new=1"), "OVER_LIMIT 0"));
});

// These return files with a mistake in a limit of a.yaml, or in the `envoy` section or a rule of tidegate.yaml.
const inLimit = (limit: string) => inFile(withRule(`{ key: a, rate_limit: { ${limit} } }`));
const inSection = (section: string) => ({
  "a.yaml": "domain: edge",
  "tidegate.yaml": `
policies:
  api: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1s }] }
envoy: { ${section} }`,
});
const inRule = (rule: string) =>
  inSection(`domains: { edge: { descriptors: [{ key: a, ${rule} }] } }`);

const MISTAKES: [files: Record<string, string>, expected: string][] = [
  // The structure of a file.
  [inFile(""), "a.yaml:1:1: the file is empty: write at least `domain`"],
  [inFile("descriptors: []"), "domain is missing"],
  [inFile(withRule("{ value: a }")), "descriptors[0].key is missing: write a name"],
  [inFile(withRule("{ key: a }, { key: a }")), "has the same key and value as an earlier rule"],
  [inFile(withRule("{ key: a, ratelimit: {} }")), 'did you mean "rate_limit"'],
  [inFile(withRule("{ key: a, share_threshold: true }")), 'needs a value with "*"'],
  [inFile(withRule("&a { key: a, descriptors: [*a] }")), "at most 72 levels"],
  [inFile("{ kind: ConfigMap, data: { a: b } }"), "no entry of its ConfigMap has a domain"],
  [inFile('{ kind: ConfigMap, data: { b.yaml: "domain: []" } }'), "a.yaml#b.yaml:1:9: domain must"],

  // The xDS server.
  [
    inSection("xds: { url: 'gateway:18001', nodeId: a }"),
    "url must be a scheme, a host and a port",
  ],
  [inSection("xds: { url: 'http://a:1' }"), "nodeId is missing"],
  [inSection("xds: { url: 'http://a:1', nodeId: a, serverName: b }"), "needs a url with https://"],
  [inSection("xds: { url: 'https://a:1', nodeId: a, ca: a.yaml }"), "a CA certificate"],

  // A limit.
  [inLimit("unit: hours"), "rate_limit.unit must be"],
  [inLimit("unit: day, unlimited: true"), "either a unit"],
  [inLimit("unit: day, requests_per_unit: -1"), "requests_per_unit must be"],
  [inLimit("unit: year, unit_multiplier: 101"), "unit_multiplier must be"],
  [inLimit("unit: day, name: a, replaces: [{ name: a }]"), "the name of another limit"],

  // The section and its rules.
  [inSection("files: b.yaml"), 'tidegate.yaml:5:17: "b.yaml" cannot be read'],
  [inSection("files: a.yaml, domains: { edge: {} }"), "keep one of them"],
  [inSection("files: a.yaml, fileDefaults: { timeout: 1h }"), "envoy.fileDefaults.timeout must be"],
  [inSection("fileDefaults: { shadow: true }"), "needs envoy.files"],
  [inSection("domains: { edge: { shareCounts: true } }"), "shareCounts needs overridePolicy"],
  [inRule("policy: apo"), 'got "apo"; did you mean api'],
  [inRule("policy: jobs"), "without concurrency"],
  [inRule("policy: api, replaces: api"), "the policy of its own rule"],
  [inRule("value: b, shared: true"), "shared has no effect"],
];

for (const [files, expected] of MISTAKES) {
  test(`rejects with: ${expected}`, async () => {
    const loaded = await loadConfiguration({
      directory: writeFiles(files),
      environment: {},
    });
    const problems = "problems" in loaded ? loaded.problems.map(formatProblem) : [];
    assert.ok(problems.length === 1 && problems[0]!.includes(expected), problems.join("\n"));
  });
}
