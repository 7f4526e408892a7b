// Adds the policies and domains of `envoy.files`, and checks the policies that the section `envoy` names.

import { show } from "tidegate/validation";
import type { Path } from "tidegate-schema";
import type { Loading } from "../../config/loading.ts";
import { type LimiterSettings, requirePolicy } from "../../node/policy-settings.ts";
import type { ProxyUse } from "../proxy-policy.ts";
import type { DescriptorRule, Domain, EnvoySettings } from "./envoy-settings.ts";
import { isTokenBucket } from "./quota/quota-rules.ts";

/** A setting of a domain that names a policy. */
export interface PolicyUse extends ProxyUse {
  readonly setting: "policy" | "overridePolicy" | "replaces";
  readonly policy: string;
}

/** Returns all settings of a domain that name a policy. */
export function policyUsesOf(name: string, domain: Domain): PolicyUse[] {
  const path = ["envoy", "domains", name];
  const policy = domain.overridePolicy;
  const own: PolicyUse[] =
    policy === undefined ? [] : [{ path, setting: "overridePolicy", policy }];
  return [...own, ...usesOfRules(domain.descriptors, path)];
}

function* usesOfRules(rules: readonly DescriptorRule[], start: Path): Generator<PolicyUse> {
  for (const [index, { policy, plan, unit, replaces = [], descriptors = [] }] of rules.entries()) {
    const path = [...start, "descriptors", index];
    if (policy !== undefined) yield { path, setting: "policy", policy, plan, unit };
    for (const policy of replaces) yield { path, setting: "replaces", policy };
    yield* usesOfRules(descriptors, path);
  }
}

/** A policy of the file replaces an imported one of the same name. */
export async function importFiles(
  { envoy, policies, coordination }: EnvoySettings & LimiterSettings,
  loading: Loading,
) {
  const { files, fileDefaults, domains = {}, ...others } = envoy ?? {};
  if (files === undefined) return {};
  const { readRatelimitFiles } = await import("./ratelimit/ratelimit-files.ts");
  const keepsExtras = loading.sources.translated !== undefined;
  const imported = readRatelimitFiles(files, (name) => loading.watch(name), keepsExtras);
  const place = loading.sources.file?.placeOf(["envoy", "files"]);
  for (const problem of imported.problems) loading.problems.push({ place, ...problem });
  for (const warning of imported.warnings) loading.warnings.push(warning);
  for (const name of Object.keys(domains).filter((one) => imported.domains.has(one)))
    loading.report(["envoy", "domains", name], {
      wrong: "is also in envoy.files: keep one of them",
    });
  const added = [...imported.policies]
    .filter(([name]) => !Object.hasOwn(policies, name))
    .map(([name, options]) => [name, { ...fileDefaults, ...options }]);
  // Gossip cannot count the limits that Envoy sends. If it sends one, the rules decide, with a warning.
  const usable = Array.from(imported.domains, ([name, domain]) => {
    const { overridePolicy, ...rules } = domain;
    return [
      name,
      (policies[overridePolicy!]?.coordination ?? coordination) === "gossip" ? rules : domain,
    ];
  });
  return {
    policies: { ...policies, ...Object.fromEntries(added) },
    envoy: { ...others, domains: { ...domains, ...Object.fromEntries(usable) } },
  };
}

export function checkEnvoy(settings: EnvoySettings & LimiterSettings, loading: Loading): void {
  const { domains = {}, quotas = [] } = settings.envoy ?? {};
  if (loading.isSet("envoy.fileDefaults") && !loading.isSet("envoy.files"))
    loading.report("envoy.fileDefaults", { wrong: "needs envoy.files", atKey: true });
  for (const [name, domain] of Object.entries(domains)) {
    const uses = policyUsesOf(name, domain);
    for (const { path, setting, policy } of uses)
      requirePolicy(settings, [...path, setting], policy, loading);
    const deciding = new Set(
      uses.filter((use) => use.setting !== "replaces").map((use) => use.policy),
    );
    for (const policy of new Set(uses.map((use) => use.policy))) {
      if (deciding.has(policy)) continue;
      loading.unused.push(
        `replaces has no effect: the domain ${show(name)} has no rule with the policy ${show(policy)}`,
      );
    }
  }
  for (const [index, { policy }] of quotas.entries()) {
    const path = ["envoy", "quotas", index, "policy"];
    const options = requirePolicy(settings, path, policy, loading);
    if (options === undefined || isTokenBucket(policy, options)) continue;
    loading.report(path, {
      expected:
        "a policy with one token bucket that is not soft and has no unit, also in each override",
      got: show(policy),
      remark: "for other limits, use a call per request (docs/envoy.md)",
    });
  }
}
