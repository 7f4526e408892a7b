// Adds the policies and domains of `envoy.files`, and checks the policies that the section `envoy` names.

import { isDeepStrictEqual } from "node:util";
import { show } from "tidegate/internal/options";
import { allLimitsOf, summarizeLimits } from "tidegate-control";
import type { Path } from "tidegate-schema";
import type { Loading } from "../../config/loading.ts";
import { checkPemFiles } from "../../config/pem-files.ts";
import {
  hasImportedPolicies,
  type LimiterSettings,
  requirePolicy,
} from "../../node/policy-settings.ts";
import type { ProxyUse } from "../proxy-policy.ts";
import type { DescriptorRule, Domain, EnvoySettings } from "./envoy-settings.ts";
import { isTokenBucket } from "./quota/quota-rules.ts";
import type { ImportedLimits } from "./ratelimit/ratelimit-import.ts";
import { checkXds } from "./xds-settings.ts";

const OVERRIDE_SETTINGS = ["overridePolicy", "shadowOverridePolicy"] as const;

/** Returns the policies that count the limits that Envoy sends. */
export function overridePoliciesOf(domain: Domain): string[] {
  return OVERRIDE_SETTINGS.flatMap((setting) => domain[setting] ?? []);
}

/** A setting of a domain that names a policy. */
export interface PolicyUse extends ProxyUse {
  readonly setting: "policy" | (typeof OVERRIDE_SETTINGS)[number] | "replaces";
  readonly policy: string;
}

/** Returns all settings of a domain that name a policy. */
export function findPolicyUses(name: string, domain: Domain): PolicyUse[] {
  const path = ["envoy", "domains", name];
  const overrideUses = OVERRIDE_SETTINGS.flatMap((setting): PolicyUse[] =>
    domain[setting] === undefined ? [] : [{ path, setting, policy: domain[setting] }],
  );
  return [...overrideUses, ...usesOfRules(domain.descriptors, path)];
}

function* usesOfRules(rules: readonly DescriptorRule[], start: Path): Generator<PolicyUse> {
  for (const [index, { policy, plan, unit, replaces = [], descriptors = [] }] of rules.entries()) {
    const path = [...start, "descriptors", index];
    if (policy !== undefined) yield { path, setting: "policy", policy, plan, unit };
    for (const policy of replaces) yield { path, setting: "replaces", policy };
    yield* usesOfRules(descriptors, path);
  }
}

/** Replaces `envoy.files` by their limits, and the names of the files of xDS by full paths. */
export async function completeEnvoy(settings: EnvoySettings & LimiterSettings, loading: Loading) {
  if (settings.envoy === undefined) return {};
  const { files, xds, ...others } = settings.envoy;
  const envoy = { ...others, ...(xds && { xds: checkPemFiles("envoy.xds", xds, loading) }) };
  if (files === undefined) return { envoy };
  const { readRatelimitFiles } = await import("./ratelimit/ratelimit-files.ts");
  const keepsExtras = loading.sources.translated !== undefined;
  const imported = readRatelimitFiles(files, (name) => loading.watch(name), keepsExtras);
  const position = loading.sources.file?.findPosition(["envoy", "files"]);
  for (const problem of imported.problems) loading.problems.push({ position, ...problem });
  for (const warning of imported.warnings) loading.warnings.push(warning);
  for (const name of Object.keys(envoy.domains).filter((domain) => imported.domains.has(domain)))
    loading.report(["envoy", "domains", name], {
      wrong: "is also in envoy.files: keep one of them",
    });
  for (const warning of findHiddenLimits(settings, imported)) loading.unused.push(warning);
  return withImported({ ...settings, envoy }, imported);
}

/** Reports the imported limits that a policy of the file replaces by others. */
function* findHiddenLimits({ policies }: LimiterSettings, imported: ImportedLimits) {
  // These have only a placeholder for a limit.
  const unused = [...imported.domains.values()].flatMap(overridePoliciesOf);
  for (const [name, { limits }] of imported.policies) {
    if (!Object.hasOwn(policies, name) || unused.includes(name)) continue;
    if (isDeepStrictEqual(policies[name]!.limits, limits)) continue;
    const limit = summarizeLimits(limits);
    yield `the limit of ${name} in envoy.files (${limit}) has no effect: policies.${name} replaces it`;
  }
}

/** Adds imported limits to `policies` and `envoy`. A policy or domain of the file replaces one of the same name. */
export function withImported(
  { envoy = { domains: {} }, policies, coordination, sources }: EnvoySettings & LimiterSettings,
  imported: ImportedLimits,
) {
  const added = [...imported.policies]
    .filter(([name]) => !Object.hasOwn(policies, name))
    .map(([name, options]) => [name, { ...envoy.fileDefaults, ...options }]);
  // Gossip cannot count the limits that Envoy sends. If it sends one, the rules decide, with a warning.
  const usable = Array.from(imported.domains, ([name, domain]) => {
    const { overridePolicy, shadowOverridePolicy, shareCounts, ...rules } = domain;
    return [
      name,
      (policies[overridePolicy!]?.coordination ?? coordination) === "gossip" ? rules : domain,
    ];
  });
  return {
    policies: { ...policies, ...Object.fromEntries(added) },
    sources: {
      ...sources,
      ...Object.fromEntries(added.map(([name]) => [name, { isImported: true }])),
    },
    envoy: { ...envoy, domains: { ...Object.fromEntries(usable), ...envoy.domains } },
  };
}

const MIXED =
  "limits both requests and a unit, in a domain with chargeDenied. If the cost comes after the response, the " +
  "request is only counted then, so parallel and failed requests are not limited. " +
  "Use two policies with two descriptors (docs/envoy.md#costs-after-the-response)";

function mixesUnits({ policies }: LimiterSettings, { policy, setting }: PolicyUse): boolean {
  if (setting !== "policy" || !Object.hasOwn(policies, policy)) return false;
  return new Set(allLimitsOf(policies[policy]!).map(({ unit }) => unit === undefined)).size > 1;
}

export function checkEnvoy(settings: EnvoySettings & LimiterSettings, loading: Loading): void {
  const { domains = {}, quotas = [], xds } = settings.envoy ?? {};
  if (loading.isSet("envoy.fileDefaults") && !hasImportedPolicies(loading))
    loading.report("envoy.fileDefaults", { wrong: "needs envoy.files or envoy.xds", atKey: true });
  if (xds !== undefined) checkXds(xds, loading);
  for (const [name, domain] of Object.entries(domains)) {
    for (const setting of ["shareCounts", "shadowOverridePolicy"] as const)
      if (domain[setting] && domain.overridePolicy === undefined)
        loading.report(["envoy", "domains", name, setting], { wrong: "needs overridePolicy" });
    const uses = findPolicyUses(name, domain);
    for (const { path, setting, policy } of uses)
      requirePolicy(settings, [...path, setting], policy, loading);
    for (const policy of new Set(
      uses
        .filter((use) => domain.chargeDenied && mixesUnits(settings, use))
        .map((use) => use.policy),
    ))
      loading.warnings.push(`the policy ${show(policy)} ${MIXED}`);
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
