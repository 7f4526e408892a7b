// The JSON Schema of tidegate.yaml, as an editor applies it: it accepts every valid file, and finds typical mistakes.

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

/** Whether the service accepts each setting of a string on its own. */
function isValid(text: string): boolean {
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
  const valid = texts.filter(
    (text) => /^(policies|envoy|forwardAuth|access|tls):/m.test(text) && isValid(text),
  );

  assert.ok(valid.length >= 30, `found ${valid.length}`);
  for (const text of valid) {
    assert.ok(validate(parse(text)), text + JSON.stringify(validate.errors));
  }
});

const limit = (text: string) => `policies: { api: { limits: [{ algorithm: ${text} }] } }`;
const option = (text: string) => POLICIES.replace("{ limits", `{ ${text}, limits`);

test("accepts the spellings of YAML that the service accepts", () => {
  for (const text of [
    limit("token-bucket, capacity: 1_000, refill: 10 per second, name: 7"),
    limit("calendar-window, limit: 1, per: month, startsOn: 15"),
    option("overrides: [{ key: 42, blocked: true }], nearLimit: 90%"),
    option("overrides: null"),
    "redis:\nmaxMemory: 64MiB\nforwardAuth: { web: { policy: api, key: path } }",
    "envoy: { domains: { edge: { headers: off, descriptors: [{ key: a, value: 1 }] } } }",
  ]) {
    assert.ok(isValid(text), `the service rejects ${text}`);
    assert.ok(validate(parse(text)), `the schema rejects ${text}`);
  }
});

test("rejects typical mistakes, as the service does", () => {
  for (const text of [
    "polices: {}",
    "ports: { http: 65536 }",
    'ports: { http: "8080" }',
    "store: memroy",
    "log: { level: warning }",
    "drain: { timeout: 10 }",
    "data: { directory: 7 }",
    "peers: { members: a }",
    "policies: { api: {} }",
    "policies: { api: { limits: [] } }",
    POLICIES.replace("api", "a b"),
    limit("fixed-windw, limit: 1, window: 1s"),
    limit("fixed-window, limit: 1"),
    limit("fixed-window, limit: -1, window: 1s"),
    limit("fixed-window, limit: 1, window: 60"),
    limit("token-bucket, capacity: 1, refill: 10"),
    limit("token-bucket, capacity: 1, refill: 1/s, window: 1s"),
    limit("calendar-window, limit: 1, per: moth"),
    option("onStoreFailure: alow"),
    option("overrides: [{ blocked: true }]"),
    "forwardAuth: { web: { policy: api, key: address } }",
    "access: { callers: { shop: { tokenHash: hunter2, permissions: [check] } } }",
    "envoy: { domains: { edge: { descriptors: [{ key: a, descriptors: [{ kye: b }] }] } } }",
  ]) {
    assert.ok(!isValid(text), `the service accepts ${text}`);
    assert.ok(!validate(parse(text)), `the schema accepts ${text}`);
  }
});

test("explains a setting without the links of the documentation", () => {
  assert.equal(
    schema.properties.resp.properties.port.description,
    "The port of the Redis protocol, usually `8084`. Default: off. Variable: TIDEGATE_RESP_PORT",
  );
});

test("tidegate.example.yaml names the schema beside it", () => {
  const [first] = read("packages/server/tidegate.example.yaml").split("\n");
  assert.equal(first, "# yaml-language-server: $schema=tidegate.schema.json");
});
