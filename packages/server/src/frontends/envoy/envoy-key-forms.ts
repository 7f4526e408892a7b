// Describes the keys that Envoy's rules and quotas can build. With these forms, the service can warn of an override
// whose key will never occur.

import { isCredentialName } from "../credential-keys.ts";
import { type FrontendKeyForm, joinedForm, singleForm } from "../key-forms.ts";
import type { KeyPart } from "../key-parts.ts";
import type { DescriptorRule, EnvoySettings, QuotaRule } from "./envoy-settings.ts";
import { overridePoliciesOf } from "./policy-uses.ts";

export function listKeyForms({ envoy }: EnvoySettings): FrontendKeyForm[] {
  const domainForms = Object.entries(envoy?.domains ?? {}).flatMap(([name, domain]) => [
    ...formsOfRules(`the Envoy domain ${name}`, domain.descriptors, []),
    ...overridePoliciesOf(domain).map((policy) => formOfOverrides(name, policy)),
  ]);
  return [...domainForms, ...(envoy?.quotas ?? []).map(formOfQuota)];
}

/** Returns the form of the keys that each rule builds: a part for each entry whose values are counted separately. */
function formsOfRules(
  source: string,
  rules: readonly DescriptorRule[],
  parentParts: readonly KeyPart[],
): FrontendKeyForm[] {
  return rules.flatMap(({ key, value = "*", shared, policy, descriptors = [] }) => {
    const isCountedByValue = value.includes("*") && !shared;
    const parts = isCountedByValue ? [...parentParts, `header:${key}` as const] : parentParts;
    const childForms = formsOfRules(source, descriptors, parts);
    if (policy === undefined) return childForms;

    const form =
      parts.length > 0 ? joinedForm(source, policy, parts) : singleForm(source, policy, "*");
    return [form, ...childForms];
  });
}

function formOfOverrides(domain: string, policy: string): FrontendKeyForm {
  return {
    policy,
    description: `the limit overrides of the Envoy domain ${domain}, whose keys are NAME|VALUE|WINDOW`,
    // A pattern, the hash of a long key, or a key with at least three parts.
    fits: (key) => key.includes("*") || key.startsWith("sha256:") || key.split("|").length >= 3,
    layout: "named",
  };
}

function formOfQuota({ policy, key }: QuotaRule, index: number): FrontendKeyForm {
  if (key === undefined) return singleForm(`envoy.quotas[${index}]`, policy, "all");
  // The key is a value that Envoy sends, so it can be any string.
  const layout = isCredentialName(key) ? "whole" : undefined;
  return { policy, description: "", fits: () => true, layout };
}
