// The Envoy frontend: its rate limit service and its quota service, on the gRPC port.

import type { KeyForm } from "tidegate-control";
import { listFirstNames } from "../../base/words.ts";
import type { Frontend } from "../frontend.ts";
import { joinedForm, type KeyPart, singleForm } from "../key-forms.ts";
import { proxyProblems } from "../proxy-policy.ts";
import {
  checkEnvoy,
  completeEnvoy,
  findPolicyUses,
  overridePoliciesOf,
  type PolicyUse,
} from "./check-envoy.ts";
import { type DescriptorRule, type EnvoySection, envoySchema } from "./envoy-settings.ts";
import { describeQuotas, findQuotaWarnings } from "./quota/quota-rules.ts";
import { XdsLimits } from "./xds/xds-limits.ts";

export const envoyFrontend: Frontend<typeof envoySchema> = {
  schema: envoySchema,
  complete: completeEnvoy,
  check: checkEnvoy,
  warn: findQuotaWarnings,
  validatePolicy: (policy, { envoy }) =>
    proxyProblems(policy, (envoy && groupRulesByPolicy(envoy).get(policy.name)) ?? []),
  describe(settings) {
    const names = Object.keys(settings.envoy?.domains ?? {});
    const Envoy =
      names.length > 0 ? [`rate limit service on the gRPC port, for ${listFirstNames(names)}`] : [];
    const { url, nodeId } = settings.envoy?.xds ?? {};
    const xDS = url ? [`limits for Envoy from ${url}, as the node ${nodeId}`] : [];
    return { Envoy, xDS, Quotas: describeQuotas(settings) };
  },
  keyForms({ envoy }) {
    const domains = Object.entries(envoy?.domains ?? {}).flatMap(([name, domain]) => {
      const forms = formsOfRules(`the Envoy domain ${name}`, domain.descriptors, []);
      return [
        ...forms,
        ...overridePoliciesOf(domain).map((policy) => formOfOverrides(name, policy)),
      ];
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
    const rateLimits = new RateLimitService(context, envoy);
    const services = [rateLimits, quotas];
    context.grpcServices.push(...services);
    let xds: XdsLimits | undefined;
    rateLimits.lacksLimits = () => xds?.isWaiting ?? envoy.xds !== undefined;
    // A new node would otherwise get calls before its limits, in each rolling update.
    const tried = envoy.xds ? context.node.readiness.hold() : () => undefined;
    return {
      start(amend) {
        const keepsExtras = rateLimits.extension !== undefined;
        xds = new XdsLimits({ ...context, keepsExtras, tried }, amend);
        xds.follow(envoy.xds);
      },
      reload(settings) {
        for (const service of services) service.reload(settings.envoy);
        xds?.follow(settings.envoy?.xds);
      },
      drain() {
        xds?.stop();
        return quotas.close();
      },
    };
  },
};

const uses = new WeakMap<EnvoySection, ReadonlyMap<string, readonly PolicyUse[]>>();

/** Returns the rules by the policy that decides them. Cached, because there may be thousands of each. */
function groupRulesByPolicy(envoy: EnvoySection) {
  if (!uses.has(envoy)) {
    const all = Object.entries(envoy.domains).flatMap((domain) => findPolicyUses(...domain));
    const deciding = all.filter(({ setting }) => setting !== "replaces");
    uses.set(
      envoy,
      Map.groupBy(deciding, ({ policy }) => policy),
    );
  }
  return uses.get(envoy)!;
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
