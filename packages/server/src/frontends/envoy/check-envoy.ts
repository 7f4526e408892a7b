// Checks the section `envoy` against the rest of the configuration, above all the policies that it names.

import { show } from "tidegate/internal/options";
import { allLimitsOf } from "tidegate-control";
import type { Path } from "tidegate-schema";
import type { Loading } from "../../config/loading.ts";
import {
  hasImportedPolicies,
  type LimiterSettings,
  requirePolicy,
} from "../../node/policy-settings.ts";
import type { Domain, EnvoySettings } from "./envoy-settings.ts";
import { findPolicyUses, type PolicyUse } from "./policy-uses.ts";
import { isTokenBucket } from "./quota/quota-rules.ts";
import { checkXds } from "./xds/xds-settings.ts";

const MIXED_UNITS_WARNING =
  "limits both requests and a unit, in a domain with chargeDenied. If the cost comes after the response, the " +
  "request is only counted then, so parallel and failed requests are not limited. " +
  "Use two policies with two descriptors (docs/envoy.md#costs-after-the-response)";

export function checkEnvoy(settings: EnvoySettings & LimiterSettings, loading: Loading): void {
  const { domains = {}, quotas = [], xds } = settings.envoy ?? {};

  if (loading.isSet("envoy.fileDefaults") && !hasImportedPolicies(loading)) {
    loading.report("envoy.fileDefaults", { wrong: "needs envoy.files or envoy.xds", atKey: true });
  }
  if (xds !== undefined) checkXds(xds, loading);

  for (const [name, domain] of Object.entries(domains)) {
    checkDomain(name, domain, settings, loading);
  }
  for (const [index, { policy }] of quotas.entries()) {
    checkQuotaPolicy(["envoy", "quotas", index, "policy"], policy, settings, loading);
  }
}

function checkDomain(
  name: string,
  domain: Domain,
  settings: LimiterSettings,
  loading: Loading,
): void {
  for (const setting of ["shareCounts", "shadowOverridePolicy"] as const) {
    if (domain[setting] && domain.overridePolicy === undefined) {
      loading.report(["envoy", "domains", name, setting], { wrong: "needs overridePolicy" });
    }
  }

  const uses = findPolicyUses(name, domain);
  for (const { path, setting, policy } of uses) {
    requirePolicy(settings, [...path, setting], policy, loading);
  }

  if (domain.chargeDenied) warnOfMixedUnits(uses, settings, loading);
  warnOfUselessReplaces(name, uses, loading);
}

function warnOfMixedUnits(
  uses: readonly PolicyUse[],
  settings: LimiterSettings,
  loading: Loading,
): void {
  for (const policy of policiesOf(uses.filter((use) => use.setting === "policy"))) {
    if (!mixesUnits(settings, policy)) continue;
    loading.warnings.push(`the policy ${show(policy)} ${MIXED_UNITS_WARNING}`);
  }
}

/** A rule that `replaces` a policy turns it off for the request. That needs a rule of the domain which uses it. */
function warnOfUselessReplaces(
  domainName: string,
  uses: readonly PolicyUse[],
  loading: Loading,
): void {
  const deciding = policiesOf(uses.filter((use) => use.setting !== "replaces"));
  for (const policy of policiesOf(uses)) {
    if (deciding.has(policy)) continue;
    loading.unused.push(
      `replaces has no effect: the domain ${show(domainName)} has no rule with the policy ${show(policy)}`,
    );
  }
}

function checkQuotaPolicy(
  path: Path,
  policy: string,
  settings: LimiterSettings,
  loading: Loading,
): void {
  const options = requirePolicy(settings, path, policy, loading);
  if (options === undefined || isTokenBucket(policy, options)) return;

  loading.report(path, {
    expected:
      "a policy with one token bucket that is not soft and has no unit, also in each override",
    got: show(policy),
    remark: "for other limits, use a call per request (docs/envoy.md)",
  });
}

/** Whether a policy has both a limit with a unit and one without. */
function mixesUnits({ policies }: LimiterSettings, name: string): boolean {
  const options = Object.hasOwn(policies, name) ? policies[name] : undefined;
  if (options === undefined) return false;

  const limits = allLimitsOf(options);
  return (
    limits.some(({ unit }) => unit === undefined) && limits.some(({ unit }) => unit !== undefined)
  );
}

function policiesOf(uses: readonly PolicyUse[]): Set<string> {
  return new Set(uses.map((use) => use.policy));
}
