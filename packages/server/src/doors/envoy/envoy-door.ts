// The door of Envoy: its rate limit service and its quota service, on the gRPC port.

import type { KeyForm } from "../../node/control/policy-rules.ts";
import type { Door } from "../door.ts";
import { joinedForm, type KeyPart, singleForm } from "../key-forms.ts";
import { suitsProxy, validateForProxy } from "../proxy-policy.ts";
import type { DescriptorRule } from "./envoy-configuration.ts";

export const envoyDoor: Door = {
  validatePolicy({ name, options }, { envoy }) {
    // First the cheap test: there may be thousands of rules.
    if (suitsProxy(options)) return;
    const isUsed = Object.values(envoy?.domains ?? {}).some(({ descriptors, overridePolicy }) => {
      return (
        overridePolicy === name || flattenRules(descriptors).some((one) => one.policy === name)
      );
    });
    if (isUsed) validateForProxy("the policy of an Envoy rule", name, options);
  },
  keyForms({ envoy }) {
    const domains = Object.entries(envoy?.domains ?? {}).flatMap(([name, domain]) => {
      const forms = formsOfRules(`the Envoy domain ${name}`, domain.descriptors, []);
      const policy = domain.overridePolicy;
      return policy === undefined ? forms : [...forms, formOfOverrides(name, policy)];
    });
    const quotas = (envoy?.quotas ?? []).map(({ policy, key }, index): KeyForm => {
      if (key !== undefined) return { policy, description: "", fits: () => true };
      return singleForm(`envoy.quotas[${index}]`, policy, "all");
    });
    return [...domains, ...quotas];
  },
  async open(context, { envoy }) {
    if (envoy === undefined) return undefined;
    const { RateLimitService } = await import("./rate-limit-service.ts");
    const { QuotaService } = await import("./quota/quota-service.ts");
    const quotas = new QuotaService(context, envoy);
    const services = [new RateLimitService(context, envoy), quotas];
    context.grpcServices.push(...services);
    return {
      reload(configuration) {
        for (const service of services) service.reload(configuration.envoy);
      },
      drain: () => quotas.close(),
    };
  },
};

/** Returns the rules, and all rules below them. */
export function flattenRules(rules: readonly DescriptorRule[]): DescriptorRule[] {
  return rules.flatMap((rule) => [rule, ...flattenRules(rule.descriptors ?? [])]);
}

function formsOfRules(
  source: string,
  rules: readonly DescriptorRule[],
  above: readonly KeyPart[],
): KeyForm[] {
  return rules.flatMap(({ key, value = "*", shared, policy, descriptors = [] }) => {
    const parts = value.includes("*") && !shared ? [...above, `header:${key}` as const] : above;
    const below = formsOfRules(source, descriptors, parts);
    if (policy === undefined) return below;
    return [
      parts.length > 0 ? joinedForm(source, policy, parts) : singleForm(source, policy, "*"),
      ...below,
    ];
  });
}

function formOfOverrides(domain: string, policy: string): KeyForm {
  return {
    policy,
    description: `the limit overrides of the Envoy domain ${domain}, whose keys are NAME|VALUE|WINDOW`,
    fits: (key) => /\*|^sha256:|\|.*\|/s.test(key),
  };
}
