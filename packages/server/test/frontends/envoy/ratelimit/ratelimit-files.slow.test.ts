// Tidegate reads the files of envoyproxy/ratelimit, and turns each of their limits into a policy, such as "edge.user".
// The tests cover the meaning of these files, their import, and reloads. ask() takes descriptors such as
// "user=ann", and returns the code and the remaining units of each. A bare "OK" means that no limit applies.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { describe, test } from "vitest";
import { systemTimers } from "../../../../../control/src/base/timers.ts";
import { importConfig } from "../../../../src/cli/config/config-import.ts";
import { followFile } from "../../../../src/cli/serve/follow-file.ts";
import type { LimiterSettings } from "../../../../src/node/policy-settings.ts";
import { descriptor, requestOf, serveFiles } from "../support.ts";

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

describe("the files keep their meaning", () => {
  test("each value has its own count, also under a pattern", async (context) => {
    const { ask } = await serveFiles(context, FILES);
    assert.equal(await ask("path=/a", "path=/b"), "OK 9, OK 9");
    assert.equal(await ask("path=/shop/1/photos/2", "path=/shop/2/photos"), "OK 19, OK 19");
  });

  test("under share_threshold, all values of a pattern share a count", async (context) => {
    const { ask } = await serveFiles(context, FILES);
    const left = 30 - 2;
    assert.equal(await ask("path=/shop/1", "path=/shop/2"), `OK ${left}, OK ${left}`);
  });

  test("a nested limit applies only to a descriptor that matches each level", async (context) => {
    const { ask } = await serveFiles(context, FILES);
    assert.equal(
      await ask("path=/shop/cart", "path=/shop/cart user=ann", "path=/a user=ann"),
      "OK, OK 9, OK",
    );
  });

  test("a limit that another rule replaces takes nothing", async (context) => {
    const { ask } = await serveFiles(context, FILES);
    assert.equal(await ask("user=ann", "staff=yes"), "OK, OK");
    assert.equal(await ask("user=ann"), "OK 9");
  });

  test("the value 007 is a text, and differs from 7", async (context) => {
    const { ask } = await serveFiles(context, FILES);
    assert.equal(await ask("user=ann", "user=007", "user=7"), "OK 9, OK, OK 9");
  });

  test("a limit of 0 denies, but shadow mode never does", async (context) => {
    const { ask } = await serveFiles(context, FILES);
    assert.equal(await ask("user=bot"), "OVER_LIMIT 0");
    assert.equal(await ask("user_bot=1"), "OK 0");
    assert.equal(await ask("user_bot=1", "user=ann"), "OK 0, OK 9");
  });

  test("quota mode denies only if all quotas of the request are used up", async (context) => {
    const { ask } = await serveFiles(context, FILES);
    assert.equal(await ask("model=a"), "OK 0");
    assert.equal(await ask("model=a", "model=b", "user=ann"), "OK 0, OK 0, OK 9");
    assert.equal(await ask("model=a", "model=b", "user=ann"), "OVER_LIMIT 0, OVER_LIMIT 0, OK 9");
  });

  test("no headers are added", async (context) => {
    const { call } = await serveFiles(context, FILES);
    assert.equal((await call(requestOf("user=ann"))).responseHeadersToAdd, undefined);
  });

  test("a setting without effect gets a warning with its line", async (context) => {
    const { warnings } = await serveFiles(context, FILES);
    const line = EDGE.split("\n").findIndex((text) => text.includes("detailed_metric")) + 1;
    assert.match(
      warnings.join(),
      new RegExp(`^config.edge.yaml:${line}:\\d+: detailed_metric has no effect`),
    );
  });
});

describe("a limit that Envoy sends with a descriptor", () => {
  const yearly = (count: number) => `rate_limit: { unit: year, requests_per_unit: ${count} }`;
  const files = {
    "tidegate.yaml":
      "{ envoy: { files: a.yaml }, access: { anonymous: { permissions: [check, block] } } }",
    "a.yaml": withRule(`{ key: user, ${yearly(2)} }, { key: guest, ${yearly(0)} },
      { key: trial, shadow_mode: true, ${yearly(1)} },
      { key: team, rate_limit: { unit: year, requests_per_unit: 2, name: teams } }`),
  };
  const withLimit = (entries: string, requestsPerUnit: number, unit = "YEAR") =>
    descriptor(entries, { limit: { requestsPerUnit, unit } });

  test("shares the count of a rule with its unit", async (context) => {
    const { ask } = await serveFiles(context, files);

    assert.equal(await ask("user=ann"), `OK ${2 - 1}`);
    assert.equal(await ask(withLimit("user=ann", 5)), `OK ${5 - 2}`);
    assert.equal(await ask("user=ann"), "OVER_LIMIT 0");
    assert.equal(await ask(withLimit("user=ann", 5), "user=ann"), `OK ${5 - 4}, OK ${5 - 4}`);

    assert.equal(await ask(withLimit("user=ann", 5, "MONTH")), "OK 4", "a month has its own count");
  });

  test("is subject to the blocks of the rule", async (context) => {
    const { ask, http } = await serveFiles(context, files);
    const block = { policy: "edge.user", key: "bot", duration: "1h" };
    assert.equal((await http("POST", "/v1/block", block)).text, "{}");

    assert.match(await ask(withLimit("user=bot", 5)), /^OVER_LIMIT/);
  });

  test("shares the count of a limit with a name", async (context) => {
    const { ask } = await serveFiles(context, files);

    assert.equal(await ask("team=a", withLimit("team=b", 9)), "OK 1, OK 8");
    assert.equal(await ask(withLimit("team=a", 9)), `OK ${9 - 2}`);
  });

  test("replaces a limit of 0, and keeps shadow mode", async (context) => {
    const { ask } = await serveFiles(context, files);

    assert.equal(await ask(withLimit("guest=a", 5)), "OK 4");
    assert.equal(await ask(withLimit("trial=a", 0)), "OK 0");
  });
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

  // A ConfigMap alone, among other documents, in a List, and with data that replaces the inherited data.
  for (const manifest of [
    `kind: ConfigMap\ndata:\n  edge.yaml: |\n${EDGE.replace(/^/gm, "    ")}`,
    `---\nkind: Service\n---\n${configMap(entries)}\n---\n`,
    `{ "kind": "List", "items": [${configMap(entries)}] }`,
    `kind: List\nitems:\n  - { <<: ${configMap({ "old.yaml": EDGE })}, data: ${JSON.stringify(entries)} }`,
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
