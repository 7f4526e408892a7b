// The Envoy frontend: its rate limit service and its quota service, on the gRPC port. This file is loaded with
// every configuration, so the services are imported only if the section `envoy` is set.

import type { KeyForm } from "tidegate-control";
import { listFirstNames } from "../../base/words.ts";
import type { CommonSettings, Frontend, FrontendContext, OpenFrontend } from "../frontend.ts";
import { joinedForm, type KeyPart, singleForm } from "../key-forms.ts";
import { proxyProblems } from "../proxy-policy.ts";
import { checkEnvoy, findPolicyUses, overridePoliciesOf, type PolicyUse } from "./check-envoy.ts";
import {
  type DescriptorRule,
  type EnvoySection,
  type EnvoySettings,
  envoySchema,
} from "./envoy-settings.ts";
import { completeEnvoy } from "./imported-limits.ts";
import { describeQuotas, findQuotaWarnings } from "./quota/quota-rules.ts";
import type { RateLimitService, ResponseExtension } from "./rate-limit-service.ts";
import { XdsLimits } from "./xds/xds-limits.ts";

export const envoyFrontend: Frontend<typeof envoySchema> = {
  schema: envoySchema,
  complete: completeEnvoy,
  check: checkEnvoy,
  warn: findQuotaWarnings,

  validatePolicy(policy, { envoy }) {
    const uses = envoy === undefined ? undefined : groupUsesByPolicy(envoy).get(policy.name);
    return proxyProblems(policy, uses ?? []);
  },

  describe(settings) {
    const { domains = {}, xds } = settings.envoy ?? {};
    const names = Object.keys(domains);
    return {
      Envoy:
        names.length > 0
          ? [`rate limit service on the gRPC port, for ${listFirstNames(names)}`]
          : [],
      xDS: xds?.url ? [`limits for Envoy from ${xds.url}, as the node ${xds.nodeId}`] : [],
      Quotas: describeQuotas(settings),
    };
  },

  keyForms({ envoy }) {
    const domainForms = Object.entries(envoy?.domains ?? {}).flatMap(([name, domain]) => [
      ...formsOfRules(`the Envoy domain ${name}`, domain.descriptors, []),
      ...overridePoliciesOf(domain).map((policy) => formOfOverrides(name, policy)),
    ]);
    const quotaForms = (envoy?.quotas ?? []).map(({ policy, key }, index): KeyForm => {
      if (key === undefined) return singleForm(`envoy.quotas[${index}]`, policy, "all");
      // The key is a value that Envoy sends, so it can be any string.
      return { policy, description: "", fits: () => true };
    });
    return [...domainForms, ...quotaForms];
  },

  async open(context, { envoy }) {
    return envoy === undefined ? undefined : openEnvoy(context, envoy);
  },
};

interface OpenEnvoy extends OpenFrontend<EnvoySettings & CommonSettings> {
  readonly rateLimits: RateLimitService;
}

/** Adds both services to the gRPC port. */
export async function openEnvoy(
  context: FrontendContext,
  envoy: EnvoySection,
  extension?: ResponseExtension,
): Promise<OpenEnvoy> {
  const { RateLimitService } = await import("./rate-limit-service.ts");
  const { QuotaService } = await import("./quota/quota-service.ts");

  // xDS changes the settings of the running service, so it cannot begin before start().
  let xds: XdsLimits | undefined;
  const isWaitingForXds = () => (xds === undefined ? envoy.xds !== undefined : xds.isWaiting);

  const quotas = new QuotaService(context, envoy);
  const rateLimits = new RateLimitService(context, envoy, { isWaitingForXds, extension });
  context.grpcServices.push(rateLimits, quotas);

  // The node is not ready until xDS has been tried. In a rolling update, it would otherwise get calls before its
  // limits.
  const releaseReadiness = envoy.xds ? context.node.readiness.hold() : () => undefined;

  return {
    rateLimits,
    start(amend) {
      // Only an extension reads the rules' settings for metrics and metadata.
      const keepsExtras = extension !== undefined;
      xds = new XdsLimits({ ...context, keepsExtras, releaseReadiness }, amend);
      xds.follow(envoy.xds);
    },
    reload(settings) {
      rateLimits.reload(settings.envoy);
      quotas.reload(settings.envoy);
      xds?.follow(settings.envoy?.xds);
    },
    drain() {
      xds?.stop();
      quotas.close();
    },
  };
}

type UsesByPolicy = ReadonlyMap<string, readonly PolicyUse[]>;

/** Each policy is validated separately, and there may be thousands of policies and of rules. */
const usesCache = new WeakMap<EnvoySection, UsesByPolicy>();

/** Returns the settings that let a policy decide descriptors. */
function groupUsesByPolicy(envoy: EnvoySection): UsesByPolicy {
  const cached = usesCache.get(envoy);
  if (cached !== undefined) return cached;

  const uses = Object.entries(envoy.domains)
    .flatMap(([name, domain]) => findPolicyUses(name, domain))
    .filter(({ setting }) => setting !== "replaces");
  const grouped = Map.groupBy(uses, ({ policy }) => policy);
  usesCache.set(envoy, grouped);
  return grouped;
}

/** Returns the form of the keys that each rule builds: a part for each entry whose values are counted separately. */
function formsOfRules(
  source: string,
  rules: readonly DescriptorRule[],
  parentParts: readonly KeyPart[],
): KeyForm[] {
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

function formOfOverrides(domain: string, policy: string): KeyForm {
  return {
    policy,
    description: `the limit overrides of the Envoy domain ${domain}, whose keys are NAME|VALUE|WINDOW`,
    // A pattern, the hash of a long key, or a key with at least three parts.
    fits: (key) => key.includes("*") || key.startsWith("sha256:") || key.split("|").length >= 3,
  };
}
