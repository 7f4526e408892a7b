// Reads the section `envoy` of a file, and the files of envoyproxy/ratelimit that it names.

import type { PolicyOptions } from "tidegate";
import { createPolicy, OptionReader, show } from "tidegate/validation";
import type { EnvoyConfiguration } from "../doors/envoy/envoy-configuration.ts";
import { validateForProxy } from "../doors/proxy-policy.ts";
import { readRatelimitFiles } from "./ratelimit-files.ts";
import { readAll } from "./read-access.ts";
import { readDomains } from "./read-domains.ts";
import { SOME_LIMITS } from "./read-limits.ts";
import type { ReadPolicies } from "./read-policies.ts";
import { readQuotas } from "./read-quotas.ts";
import { validateText } from "./rule-reader.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const KEYS = ["domains", "files", "fileDefaults", "quotas"];

export interface ReadEnvoy {
  readonly configuration: EnvoyConfiguration;
  /** The policies of the file, and those of `envoy.files`. */
  readonly policies: ReadPolicies;
  readonly warnings: readonly string[];
  /** Full paths of `envoy.files` and of the files below them. */
  readonly paths: readonly string[];
}

/** Reads the section, and reports its problems to the file. Other files are relative to `directory`. */
export function readEnvoy(
  file: YamlFile,
  section: Field,
  own: ReadPolicies,
  directory: string,
): ReadEnvoy {
  const fields = file.readMap(section, KEYS, "{ files: ratelimit/config }");
  const [files, defaultsField, domainsField] = ["files", "fileDefaults", "domains"].map((key) =>
    fields?.get(key),
  );
  const names = readAll(file, files, validateText);
  const { problems, warnings, paths, ...imported } = readRatelimitFiles(names, directory);
  for (const problem of problems) file.problems.push({ place: file.place(files!), ...problem });
  if (defaultsField && !files)
    file.report(defaultsField.key, `${defaultsField.path} needs envoy.files`);
  const defaults = defaultsField && readDefaults(file, defaultsField);
  for (const name of own.names.filter((one) => imported.policies.has(one))) {
    const field = "a policy that replaces one of envoy.files";
    file.readValue(files!, () => validateForProxy(field, name, own.policies.get(name)), name);
  }
  const added = Array.from(imported.policies)
    .filter(([name]) => !own.names.includes(name))
    .map(([name, options]) => [name, { ...defaults, ...options }] as const);
  const policies = {
    policies: new Map([...own.policies, ...added]),
    names: [...own.names, ...added.map(([name]) => name)],
  };
  const domains = domainsField ? readDomains(file, domainsField, policies) : [];
  for (const [name] of domains) {
    if (!imported.domains.has(name)) continue;
    file.report(
      domainsField!,
      `the domain ${show(name)} is in envoy.domains and in envoy.files: keep one of them`,
    );
  }
  const quotas = fields?.get("quotas");
  const configuration = {
    domains: Object.fromEntries([...domains, ...imported.domains]),
    ...(quotas && { quotas: readQuotas(file, quotas, policies) }),
  };
  return { configuration, policies, warnings, paths };
}

function readDefaults(file: YamlFile, section: Field): Partial<PolicyOptions> {
  const fields = file.readMap(
    section,
    ["deadline", "onStoreFailure", "shadow", "nearLimit"],
    "{ onStoreFailure: local }",
  );
  const defaults = Object.fromEntries(
    Array.from(fields ?? [], ([name, field]) => [name, file.readOption(field)]),
  );
  const reader = new OptionReader();
  const paths = { inner: "policies.files", outer: section.path };
  reader.create(
    (one) => createPolicy("files", { ...one, limits: SOME_LIMITS }),
    { ...defaults },
    paths,
  );
  file.reportAll(reader.problems);
  return reader.problems.length === 0 ? defaults : {};
}
