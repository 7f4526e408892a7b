// Reads `envoy.quotas`.

import { optionError, unknownName } from "tidegate/validation";
import type { QuotaRule } from "../doors/envoy/envoy-configuration.ts";
import { isTokenBucket } from "../doors/envoy/quota/quota-rules.ts";
import type { ReadPolicies } from "./read-policies.ts";
import { validateText } from "./rule-reader.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const EXAMPLE = "{ domain: edge, bucket: { name: api }, policy: api, key: user }";

/** Reads the rules, and reports their problems to the file. */
export function readQuotas(
  file: YamlFile,
  list: Field,
  { names, policies }: ReadPolicies,
): QuotaRule[] {
  const text = (field: Field | undefined) =>
    field && file.readValue(field, validateText, file.readText(field));
  return (file.readList(list, `a list of rules such as [${EXAMPLE}]`) ?? []).flatMap((item) => {
    const fields = file.readMap(item, ["domain", "bucket", "policy", "key"], EXAMPLE);
    if (fields === undefined) return [];
    for (const name of ["domain", "policy"].filter((one) => !fields.has(one))) {
      file.report(item, `${item.path}.${name} is missing: write a rule such as ${EXAMPLE}`);
    }
    const [domain, policy, key] = ["domain", "policy", "key"].map((name) => text(fields.get(name)));
    const entries = fields.has("bucket")
      ? file.readMap(fields.get("bucket")!, undefined, "{ name: api }")
      : [];
    const bucket = Object.fromEntries(
      [...(entries ?? [])].map(([name, field]) => [name, text(field) ?? ""]),
    );
    if (domain === undefined || policy === undefined) return [];
    const field = fields.get("policy")!;
    const options = policies.get(policy);
    if (!names.includes(policy))
      file.report(field, `${field.path}: ${unknownName("policy", policy, "the file", names)}`);
    if (options !== undefined && !isTokenBucket(options)) {
      const expected = "a policy with one token bucket that is not soft, also in each override";
      const remedy = "for other limits, use a call per request (docs/envoy.md)";
      file.report(field, optionError(field.path, expected, policy, remedy).message);
    }
    return { domain, bucket, policy, ...(key === undefined ? {} : { key }) };
  });
}
