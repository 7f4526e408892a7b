// Reads a configuration file. Each setting is checked on its own, and keeps its place in the file for later errors.

import type { PolicyOptions } from "tidegate";
import type { AccessConfiguration, Configuration } from "../configuration.ts";
import type { Environment } from "./environment.ts";
import type { Place } from "./problem.ts";
import { readAccess } from "./read-access.ts";
import { type ReadEnvoy, readEnvoy } from "./read-envoy.ts";
import { readGates } from "./read-gates.ts";
import { LIMIT_EXAMPLE } from "./read-limits.ts";
import { type ReadPolicies, readPolicies } from "./read-policies.ts";
import {
  type ReadSettings,
  SETTING_NAMES,
  SETTINGS,
  type Setting,
  type SettingName,
} from "./settings.ts";
import { type Field, YamlFile } from "./yaml-file.ts";

/** The settings of a file. Invalid policies are missing. */
export interface FileSettings extends ReadSettings, ReadPolicies {
  readonly access: AccessConfiguration | undefined;
  readonly gates: Configuration["gates"];
  readonly envoy: ReadEnvoy | undefined;
  /** Returns the place of a path such as "policies.api.limits", or of its nearest parent. */
  readonly placeOf: (path: string) => Place;
}

const EXAMPLE = `{ policies: { api: { limits: [${LIMIT_EXAMPLE}] } } }`;

/** The sections of a file, with examples for error messages. */
const SECTIONS: Readonly<Record<string, string>> = {
  "": EXAMPLE,
  ports: "{ http: 8080, grpc: 8081, admin: 8082 }",
  resp: "{ port: 8084 }",
  tls: "{ cert: server.pem, key: server-key.pem }",
  tracing: "{ url: http://collector:4318 }",
  log: "{ level: info }",
  drain: "{ timeout: 10s }",
  changes: "{ file: changes.json }",
  redis: "{ prefix: shop }",
  "redis.tls": "{ ca: ca.pem }",
  peers: "{ members: [tidegate-1:8083, tidegate-2:8083] }",
  "peers.tls": "{ cert: node.pem, key: node-key.pem, ca: ca.pem }",
  gossip: "{ interval: 100ms, fanout: 2 }",
};
/** Settings that may look like numbers. */
const TEXTS = new Set<SettingName>([
  "defaultPolicy",
  "throttlePolicy",
  "region",
  "redisPrefix",
  "peersSecret",
]);
const PATHS = [
  "policies",
  ...SETTING_NAMES.map((name) => SETTINGS[name].path),
  "access",
  "gates",
  "envoy",
];

/** Reads the settings from the bytes of a file. Error messages contain its `name`. */
export function readFileSettings(
  name: string,
  bytes: Uint8Array,
  environment: Environment = {},
  directory = ".",
): FileSettings {
  const file = new YamlFile(name, bytes);
  const { root, problems } = file;
  const wrong = new Set<SettingName>();
  const found = new Map<string, Field>();
  const top = { path: "", name: "", key: root!, value: root };
  const isMap = root !== null && findFields(file, top, found);
  const settings = SETTING_NAMES.flatMap((setting) => {
    const field = found.get(SETTINGS[setting].path);
    if (field === undefined) return [];
    const given =
      setting === "peersMembers"
        ? file.readItems(field)
        : TEXTS.has(setting)
          ? file.readText(field)
          : undefined;
    const value = file.readValue<unknown>(field, SETTINGS[setting].check, given);
    if (value === undefined) wrong.add(setting);
    const read: Setting<unknown> = { value, place: file.place(field) };
    return value === undefined ? [] : [[setting, read] as const];
  });
  const policiesField = found.get("policies");
  const own =
    policiesField === undefined
      ? { policies: new Map<string, PolicyOptions>(), names: [] }
      : readPolicies(file, policiesField);
  const envoyField = found.get("envoy");
  const envoy = envoyField && readEnvoy(file, envoyField, own, directory);
  const policies = envoy?.policies ?? own;
  if (isMap && policiesField === undefined && !envoy?.paths.length) {
    file.report(root, `policies is missing: write at least one, such as ${EXAMPLE.slice(2, -2)}`);
  }
  const accessField = found.get("access");
  const access = accessField && readAccess(file, accessField, environment);
  const gatesField = found.get("gates");
  const gates = gatesField && readGates(file, gatesField, policies);
  const placeOf = (path: string) => file.placeOf(path);
  return {
    settings: Object.fromEntries(settings),
    wrong,
    problems,
    placeOf,
    access,
    gates,
    envoy,
    ...policies,
  };
}

/** Finds the fields of all settings below a section. Returns false if the section is not a map. */
function findFields(file: YamlFile, section: Field, found: Map<string, Field>): boolean {
  const start = section.path === "" ? "" : `${section.path}.`;
  const inside = PATHS.filter((path) => path.startsWith(start));
  const keys = inside.map((path) => path.slice(start.length).split(".", 1)[0]!);
  const fields = file.readMap(section, [...new Set(keys)], SECTIONS[section.path]!);
  for (const field of fields?.values() ?? []) {
    if (field.path in SECTIONS) findFields(file, field, found);
    else found.set(field.path, field);
  }
  return fields !== undefined;
}
