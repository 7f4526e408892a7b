// Reads `envoy.domains`: the rules that map Envoy's descriptors to policies and keys.

import { validateIpv6Prefix } from "tidegate/validation";
import type { Domain } from "../doors/envoy/envoy-configuration.ts";
import { validatePolicy } from "./read-gates.ts";
import type { ReadPolicies } from "./read-policies.ts";
import { type RuleFormat, RuleReader } from "./rule-reader.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const KEYS = ["descriptors", "overridePolicy", "headers", "chargeDenied"];
const DOMAIN = "{ descriptors: [{ key: user, policy: api }] }";

/** Reads the domains, and reports their problems to the file. */
export function readDomains(
  file: YamlFile,
  section: Field,
  policies: ReadPolicies,
): Map<string, Domain> {
  const reader = new RuleReader(file);
  const readPolicy = (field: Field | undefined) =>
    field &&
    file.readValue(
      field,
      (path, name) => validatePolicy(path, name, policies),
      file.readText(field),
    );
  const format: RuleFormat = {
    keys: ["policy", "shared", "ipv6Prefix", "replaces", "alternative"],
    read(fields, path) {
      const [shared, prefix, replaced] = ["shared", "ipv6Prefix", "replaces"].map((key) =>
        fields.get(key),
      );
      const policy = readPolicy(fields.get("policy"));
      const replaces = replaced && reader.items(replaced).flatMap((item) => readPolicy(item) ?? []);
      if (replaced && replaces!.includes(policy!)) {
        file.report(replaced, `${replaced.path} must not have the policy of its own rule`);
      }
      const isExact = path.at(-1)!.value?.includes("*") === false;
      const unused = isExact ? (shared ?? prefix) : shared && prefix;
      if (unused)
        file.report(
          unused,
          `${unused.path} has no effect on a rule with a single count: leave it out`,
        );
      const ipv6Prefix = prefix && file.readValue(prefix, validateIpv6Prefix);
      const alternative = reader.flag(fields.get("alternative"));
      if (alternative && !fields.has("policy")) {
        const field = fields.get("alternative")!;
        file.report(field, `${field.path} has no effect on a rule without a policy: leave it out`);
      }
      return defined({ policy, alternative, replaces, shared: reader.flag(shared), ipv6Prefix });
    },
  };
  const domains = new Map<string, Domain>();
  for (const [name, field] of file.readMap(section, undefined, `{ edge: ${DOMAIN} }`) ?? []) {
    const fields = reader.map(field, KEYS, DOMAIN);
    const options = defined({
      overridePolicy: readPolicy(fields?.get("overridePolicy")),
      headers: reader.flag(fields?.get("headers")),
      chargeDenied: reader.flag(fields?.get("chargeDenied")),
    });
    domains.set(name, {
      ...options,
      descriptors: reader.rules(fields?.get("descriptors"), format),
    });
  }
  return domains;
}

/** Removes the properties that are undefined. */
function defined<T extends object>(options: T): { [Key in keyof T]?: NonNullable<T[Key]> } {
  return Object.fromEntries(
    Object.entries(options).filter(([, value]) => value !== undefined),
  ) as object;
}
