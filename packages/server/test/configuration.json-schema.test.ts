// The package ships tidegate.schema.json, with which an IDE checks tidegate.yaml while it is typed. The JSON Schema
// must accept every file that the service accepts, and should find typical mistakes. So the tests give the same text to
// both: to the service's own parser, and to Ajv with the schema.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { Ajv } from "ajv";
import { parse as parseWith } from "tidegate-schema";
import { YamlFile } from "tidegate-schema/yaml";
import { test } from "vitest";
import { parse } from "yaml";
import { allFiles, read } from "../../../test/tidy/repository-files.ts";
import { configurationSchema } from "../src/configuration.ts";
import { POLICIES } from "./config/support.ts";

const schema = JSON.parse(
  readFileSync(fileURLToPath(import.meta.resolve("tidegate-server/tidegate.schema.json")), "utf8"),
);
const validate = new Ajv({ strictTypes: false }).compile(schema);

const schemaAccepts = (text: string) => validate(parse(text));

/** Whether the service accepts each setting on its own. Clashes between settings are not checked. */
function serviceAccepts(text: string): boolean {
  const file = new YamlFile("f.yaml", Buffer.from(text), {
    requiredContent: "",
    maxValues: 10_000,
  });
  return file.problems.length + parseWith(configurationSchema, file.data).problems.length === 0;
}

/** Returns a YAML file whole, or the YAML blocks of a page. */
function yamlTextsOf(path: string): string[] {
  if (!path.endsWith(".md")) return [read(path)];
  const blocks = read(path).matchAll(/^```yaml[^\n]*\n(.*?)^```$/gms);
  return Array.from(blocks, ([, block]) => block!);
}

test("accepts every valid configuration in the files and pages of the repository", () => {
  const texts = allFiles()
    .filter((path) => /\.(yaml|md)$/.test(path))
    .flatMap(yamlTextsOf);
  // The repository also has other YAML, such as workflows. A configuration has one of these sections.
  const valid = texts.filter(
    (text) => /^(policies|envoy|forwardAuth|access|tls):/m.test(text) && serviceAccepts(text),
  );

  assert.ok(valid.length >= 30, `found ${valid.length}`);
  for (const text of valid) {
    assert.ok(schemaAccepts(text), text + JSON.stringify(validate.errors));
  }
});

const withAlgorithm = (nameAndOptions: string) =>
  `policies: { api: { limits: [{ algorithm: ${nameAndOptions} }] } }`;
const withPolicyOption = (text: string) => POLICIES.replace("{ limits", `{ ${text}, limits`);

test("accepts the spellings of YAML that the service accepts", () => {
  for (const text of [
    withAlgorithm("token-bucket, capacity: 1_000, refill: 10 per second, name: 7"),
    withAlgorithm("calendar-window, limit: 1, per: month, startsOn: 15"),
    withPolicyOption("overrides: [{ key: 42, blocked: true }], nearLimit: 90%"),
    withPolicyOption("overrides: null"),
    "redis:\nmaxMemory: 64MiB\nforwardAuth: { web: { policy: api, key: path } }",
    "envoy: { domains: { edge: { headers: off, descriptors: [{ key: a, value: 1 }] } } }",
  ]) {
    assert.ok(serviceAccepts(text), `the service rejects ${text}`);
    assert.ok(schemaAccepts(text), `the schema rejects ${text}`);
  }
});

test("rejects typical mistakes, as the service does", () => {
  for (const text of [
    // Settings of the service.
    "polices: {}",
    "ports: { http: 65536 }",
    'ports: { http: "8080" }',
    "store: memroy",
    "log: { level: warning }",
    "drain: { timeout: 10 }",
    "data: { directory: 7 }",
    "peers: { members: a }",

    // Policies and their limits.
    "policies: { api: {} }",
    "policies: { api: { limits: [] } }",
    POLICIES.replace("api", "a b"),
    withAlgorithm("fixed-windw, limit: 1, window: 1s"),
    withAlgorithm("fixed-window, limit: 1"),
    withAlgorithm("fixed-window, limit: -1, window: 1s"),
    withAlgorithm("fixed-window, limit: 1, window: 60"),
    withAlgorithm("token-bucket, capacity: 1, refill: 10"),
    withAlgorithm("token-bucket, capacity: 1, refill: 1/s, window: 1s"),
    withAlgorithm("calendar-window, limit: 1, per: moth"),
    withPolicyOption("onStoreFailure: alow"),
    withPolicyOption("overrides: [{ blocked: true }]"),

    // Frontends and access.
    "forwardAuth: { web: { policy: api, key: address } }",
    "access: { callers: { shop: { tokenHash: hunter2, permissions: [check] } } }",
    "envoy: { domains: { edge: { descriptors: [{ key: a, descriptors: [{ kye: b }] }] } } }",
  ]) {
    assert.ok(!serviceAccepts(text), `the service accepts ${text}`);
    assert.ok(!schemaAccepts(text), `the schema accepts ${text}`);
  }
});

test("explains a setting without the links of the documentation", () => {
  assert.equal(
    schema.properties.resp.properties.port.description,
    "The port of the Redis protocol, usually `8084`. Default: off. Variable: TIDEGATE_RESP_PORT",
  );
});

test("tidegate.example.yaml names the schema beside it", () => {
  const [firstLine] = read("packages/server/tidegate.example.yaml").split("\n");
  assert.equal(firstLine, "# yaml-language-server: $schema=tidegate.schema.json");
});
