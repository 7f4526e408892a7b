// Finds valid settings that have no effect. They are warnings: the same file may be used with another store, a policy
// may be added at run time, and other callers may use the policy of a gate with keys of their own.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { didYouMean, show } from "tidegate/validation";
import { createCaller } from "../access/caller.ts";
import { toMs } from "../base/dates.ts";
import { systemTimers } from "../base/timers.ts";
import type { Configuration } from "../configuration.ts";
import { policyRulesOf } from "../doors/doors.ts";
import { flattenRules } from "../doors/envoy/envoy-door.ts";
import { findMisfit } from "../node/control/policy-rules.ts";

const MAX_WARNINGS = 20;

/** Returns a sentence for each such setting. */
export function findWithoutEffect(configuration: Configuration): string[] {
  const { policies, store, coordination, region, gossip, gates } = configuration;
  const forms = policyRulesOf(configuration).keyForms;
  const nowMs = toMs(systemTimers.timestamp());
  const warnings = [...findUnusedGrants(configuration), ...findUnusedReplaces(configuration)];
  for (const [name, options] of Object.entries(policies)) {
    const own = options.coordination ?? coordination ?? (store === "memory" ? "local" : "central");
    const unused = sayUnusedOptions(options, own);
    if (unused !== undefined) warnings.push(`policies.${name}: ${unused}`);
    for (const [index, { key, until }] of (options.overrides ?? []).entries()) {
      const path = `policies.${name}.overrides[${index}]`;
      if (until !== undefined && toMs(until) <= nowMs)
        warnings.push(`${path} has no effect, because it ended at ${until}`);
      const misfit = findMisfit(forms.get(name), key, true);
      if (misfit) warnings.push(`${path} has no effect on ${misfit}`);
    }
  }
  for (const [name, { key, trustedHops }] of gates ?? []) {
    if (trustedHops > 0 && key.every((part) => part === "path" || part === "method"))
      warnings.push(`gates.${name}.trustedHops has no effect, because the key has no address`);
  }
  if (region !== undefined && !gossip && Object.values(policies).every(({ regions }) => !regions))
    warnings.push("region has no effect, because no policy has regions or uses gossip");
  const more = warnings.splice(MAX_WARNINGS).length;
  return more === 0 ? warnings : [...warnings, `${more} more settings have no effect`];
}

/** Returns a sentence if a policy has options for a store, and its coordination uses none. */
export function sayUnusedOptions(
  options: PolicyOptions,
  coordination: CoordinationName,
): string | undefined {
  const unused = (["deadline", "onStoreFailure"] as const).filter((name) => options[name]);
  if (unused.length === 0 || coordination === "central" || coordination === "hybrid") return;
  return `coordination "${coordination}" uses no store, and ignores ${unused.join(" and ")}`;
}

function findUnusedGrants({ access, policies }: Configuration): string[] {
  const names = Object.keys(policies);
  const grants = Object.entries({ ...access?.callers, anonymous: access?.anonymous });
  return grants.flatMap(([name, grant]) =>
    (grant?.policies ?? []).flatMap((pattern) => {
      const caller = createCaller(name, [{ rights: ["check"], policies: [pattern] }]);
      if (names.some((policy) => caller.may("check", policy))) return [];
      const remedy = didYouMean(pattern, names);
      const hint = remedy ? `; ${remedy}` : "";
      return `access: ${show(pattern)} in the policies of ${name} matches no policy of the file${hint}`;
    }),
  );
}

function findUnusedReplaces({ envoy }: Configuration): string[] {
  return Object.entries(envoy?.domains ?? {}).flatMap(([name, domain]) => {
    const rules = flattenRules(domain.descriptors);
    const used = new Set([domain.overridePolicy, ...rules.map(({ policy }) => policy)]);
    const replaced = new Set(rules.flatMap(({ replaces = [] }) => replaces));
    return [...replaced]
      .filter((policy) => !used.has(policy))
      .map(
        (policy) =>
          `replaces has no effect: the domain ${show(name)} has no rule with the policy ${show(policy)}`,
      );
  });
}
