// Writes kubernetes.json: one JSON schema for all kinds of objects of the Helm chart, for `kubeconform -strict`.
// Its sources are two Go modules. To use newer ones, change MODULES and run
// `node test/outside/deploy/schemas/generate.mjs`.

import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const MODULES = {
  kubernetes: "k8s.io/kubernetes@v1.37.3",
  operator: "github.com/prometheus-operator/prometheus-operator@v0.93.0",
};

/** Kinds by their part of Kubernetes' OpenAPI document. */
const KINDS = {
  api__v1: ["ConfigMap", "Secret", "Service", "ServiceAccount"],
  apis__apps__v1: ["Deployment"],
  apis__autoscaling__v2: ["HorizontalPodAutoscaler"],
  apis__batch__v1: ["Job"],
  "apis__networking.k8s.io__v1": ["NetworkPolicy"],
  apis__policy__v1: ["PodDisruptionBudget"],
};
/** Kinds of the Prometheus Operator, by the name of their definition. */
const CUSTOM_KINDS = { ServiceMonitor: "servicemonitors", PrometheusRule: "prometheusrules" };

/** The keywords that are copied as they are. */
const KEPT_KEYWORDS = [
  "type",
  "required",
  "enum",
  "pattern",
  "minimum",
  "maximum",
  "minLength",
  "minItems",
];

/** Schemas by the name under which others refer to them. */
const definitions = {};
/** For each kind: its `apiVersion`, and the name of its definition. */
const kinds = {};

addBuiltInKinds();
addCustomKinds();
writeSchema();

function addBuiltInKinds() {
  const specifications = join(downloadModule(MODULES.kubernetes), "api", "openapi-spec", "v3");
  for (const [part, names] of Object.entries(KINDS)) {
    const { schemas } = readJson(join(specifications, `${part}_openapi.json`)).components;
    for (const kind of names) {
      const isKind = (schema) => schema["x-kubernetes-group-version-kind"]?.[0].kind === kind;
      const [name, schema] = Object.entries(schemas).find(([, schema]) => isKind(schema));
      const { group, version } = schema["x-kubernetes-group-version-kind"][0];
      define(name, schemas);
      kinds[kind] = { apiVersion: group === "" ? version : `${group}/${version}`, name };
    }
  }
}

function addCustomKinds() {
  for (const [kind, plural] of Object.entries(CUSTOM_KINDS)) {
    const folder = join(downloadModule(MODULES.operator), "jsonnet", "prometheus-operator");
    const { group, versions } = readJson(join(folder, `${plural}-crd.json`)).spec;
    const [{ name: version, schema }] = versions;
    definitions[kind] = toStrictSchema(schema.openAPIV3Schema, {});
    definitions[kind].properties.metadata = { $ref: `#/definitions/${fullNameOf("ObjectMeta")}` };
    kinds[kind] = { apiVersion: `${group}/${version}`, name: kind };
  }
}

function writeSchema() {
  const file = fileURLToPath(new URL("kubernetes.json", import.meta.url));
  const schema = {
    $schema: "https://json-schema.org/draft/2020-12/schema",
    $comment: `Written by generate.mjs from ${Object.values(MODULES).join(" and ")}.`,
    required: ["apiVersion", "kind", "metadata"],
    properties: { kind: { enum: Object.keys(kinds) } },
    allOf: Object.entries(kinds).map(([kind, { apiVersion, name }]) => ({
      if: { properties: { kind: { const: kind } } },
      // biome-ignore lint/suspicious/noThenProperty: a keyword of JSON Schema.
      then: { $ref: `#/definitions/${name}`, properties: { apiVersion: { const: apiVersion } } },
    })),
  };

  // One line for each definition keeps the file small, and its diffs readable.
  const lines = Object.entries(definitions).map(
    ([name, definition]) => `${JSON.stringify(name)}:${JSON.stringify(definition)}`,
  );
  const text = JSON.stringify(schema).replace(/}$/, `,"definitions":{\n${lines.join(",\n")}\n}}\n`);
  writeFileSync(file, text);
}

/** Returns the directory of a Go module in the cache of Go. */
function downloadModule(module) {
  // In a directory without a go.mod, so that the module is no dependency of anything.
  const options = { cwd: tmpdir(), encoding: "utf8" };
  return JSON.parse(execFileSync("go", ["mod", "download", "-json", module], options)).Dir;
}

function readJson(path) {
  return JSON.parse(readFileSync(path, "utf8"));
}

/** Adds a definition, and those that it refers to. */
function define(name, schemas) {
  if (definitions[name] !== undefined) return;
  // The placeholder ends the recursion of a schema that refers to itself.
  definitions[name] = {};
  definitions[name] = toStrictSchema(schemas[name], schemas);
}

/** Finds a definition by the last part of its dotted name. */
function fullNameOf(ending) {
  return Object.keys(definitions).find((name) => name.endsWith(`.${ending}`));
}

/** Leaves out descriptions, and forbids fields that the schema does not have. */
function toStrictSchema(schema, schemas) {
  const reference = (schema.$ref ?? schema.allOf?.[0].$ref)?.split("/").at(-1);
  if (reference !== undefined) {
    define(reference, schemas);
    return { $ref: `#/definitions/${reference}` };
  }

  const strict = Object.fromEntries(
    KEPT_KEYWORDS.filter((key) => schema[key] !== undefined).map((key) => [key, schema[key]]),
  );
  for (const key of ["oneOf", "anyOf"]) {
    if (schema[key] !== undefined)
      strict[key] = schema[key].map((choice) => toStrictSchema(choice, schemas));
  }
  if (schema.items !== undefined) strict.items = toStrictSchema(schema.items, schemas);

  if (schema.properties !== undefined) {
    const properties = Object.entries(schema.properties).filter(([name]) => name !== "status");
    strict.properties = Object.fromEntries(
      properties.map(([name, property]) => [name, toStrictSchema(property, schemas)]),
    );
    strict.additionalProperties = false;
  } else if (schema.additionalProperties !== undefined) {
    strict.additionalProperties = toStrictSchema(schema.additionalProperties, schemas);
  }
  return strict;
}
