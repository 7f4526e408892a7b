// Converts the rules of one domain of envoyproxy/ratelimit. There, a rule has its limit in `rate_limit`. Here, that
// limit becomes a policy with one fixed window, and the rule names the policy.

import { fixedWindow, type PolicyOptions } from "tidegate";
import type { DescriptorRule, Domain } from "../envoy-settings.ts";
import { ruleIdOf } from "../rule-schema.ts";
import { windowOf } from "../units.ts";
import { toValidName } from "./policy-names.ts";
import { CENTURY_SECONDS, type RatelimitRule } from "./ratelimit-schema.ts";

type RuleDraft = { -readonly [Field in keyof DescriptorRule]: DescriptorRule[Field] };

/** A rule while files are still being read. It may replace a limit of a later file, whose policy is not known yet. */
interface PendingRule {
  readonly fields: DescriptorRule;
  readonly replacedLimitNames: readonly string[];
  readonly children: readonly PendingRule[];
}

/** The policies of all domains, under names that are valid and unique. */
export class ImportedPolicies {
  readonly byName = new Map<string, PolicyOptions>();

  /**
   * Returns the name of the new policy, which is made from the label. Counters are stored under that name, so the label
   * must stay the same when rules are added or moved.
   */
  add(label: string, options: PolicyOptions): string {
    let name = toValidName(label);
    for (let number = 2; this.byName.has(name); number += 1) {
      name = toValidName(`${label} ${number}`);
    }
    this.byName.set(name, options);
    return name;
  }
}

export class DomainImport {
  /** The ids of the rules at the top of the tree, which a later file must not repeat. */
  readonly topLevelIds = new Set<string>();
  readonly #name: string;
  readonly #policies: ImportedPolicies;
  readonly #keepsExtras: boolean;
  readonly #rules: PendingRule[] = [];
  readonly #policiesByLimitName = new Map<string, string[]>();
  #hasShadowRule = false;

  /** @param keepsExtras whether rules keep their settings for metrics and metadata. */
  constructor(name: string, policies: ImportedPolicies, keepsExtras: boolean) {
    this.#name = name;
    this.#policies = policies;
    this.#keepsExtras = keepsExtras;
  }

  addRules(rules: readonly RatelimitRule[]): void {
    for (const rule of rules) {
      this.topLevelIds.add(ruleIdOf(rule));
      this.#rules.push(this.#convertRule(rule, this.#name));
    }
  }

  /** Returns the domain, and the names in `replaces` that no limit has. Call it once, after the last rule. */
  finish(): { domain: Domain; unknownLimitNames: string[] } {
    const unknownLimitNames: string[] = [];
    const descriptors = resolveReplaces(this.#rules, (limitName) => {
      const policies = this.#policiesByLimitName.get(limitName);
      if (policies === undefined) unknownLimitNames.push(limitName);
      return policies ?? [];
    });

    // These settings give the domain the behaviour of envoyproxy/ratelimit.
    const settings = { shareCounts: true, headers: false, chargeDenied: true };
    const domain = { ...this.#addOverridePolicies(), ...settings, descriptors };
    return { domain, unknownLimitNames };
  }

  /** A label has the domain, and the keys and values down to a rule, such as "edge.path_/login.user". */
  #convertRule(source: RatelimitRule, parentLabel: string): PendingRule {
    const { key, value, rate_limit: limit } = source;
    const label = value ? `${parentLabel}.${key}_${value}` : `${parentLabel}.${key}`;
    const rule: RuleDraft = value ? { key, value } : { key };

    const policy = this.#addLimitPolicy(source, label);
    if (policy !== undefined) rule.policy = policy;
    if (policy !== undefined && source.quota_mode) rule.alternative = true;

    const { detailed_metric: isDetailed, value_to_metric: showsValue, metadata } = source;
    if (this.#keepsExtras && (isDetailed || showsValue || metadata)) {
      rule.original = { isDetailed, showsValue, metadata };
    }

    const isExact = Boolean(value) && !value?.includes("*");
    if ((source.share_threshold && !isExact) || isGatewayRoute(source)) rule.shared = true;

    return {
      fields: rule,
      replacedLimitNames: limit?.replaces.map(({ name }) => name) ?? [],
      children: source.descriptors.map((child) => this.#convertRule(child, label)),
    };
  }

  /** Adds a policy for the limit of a rule, and returns its name; undefined if the rule is unlimited. */
  #addLimitPolicy(rule: RatelimitRule, label: string): string | undefined {
    if (rule.rate_limit === undefined) return undefined;
    const { unit, requests_per_unit: limit, unit_multiplier: multiplier, name } = rule.rate_limit;
    // The schema has reported a window that is too long.
    if (!unit || multiplier * unit.seconds > CENTURY_SECONDS) return undefined;

    const window = windowOf(unit, multiplier);
    const limits = [
      fixedWindow(name ? { limit, window, name: toValidName(name) } : { limit, window }),
    ];
    const policy = this.#policies.add(
      label,
      rule.shadow_mode ? { limits, shadow: true } : { limits },
    );

    if (rule.shadow_mode) this.#hasShadowRule = true;
    if (name !== "") {
      const namesakes = this.#policiesByLimitName.get(name) ?? [];
      this.#policiesByLimitName.set(name, [...namesakes, policy]);
    }
    return policy;
  }

  /** Adds the policies that count the limits which Envoy itself sends. */
  #addOverridePolicies(): Pick<Domain, "overridePolicy" | "shadowOverridePolicy"> {
    // Each such request brings its own limit, so this one is only a placeholder.
    const limits = [fixedWindow({ limit: 1, window: "1s" })];
    const overridePolicy = this.#policies.add(`${this.#name}-overrides`, { limits });
    if (!this.#hasShadowRule) return { overridePolicy };

    const shadow = { limits, shadow: true };
    const shadowOverridePolicy = this.#policies.add(`${this.#name}-shadow-overrides`, shadow);
    return { overridePolicy, shadowOverridePolicy };
  }
}

/**
 * Envoy Gateway uses the name of a route as both key and value. For the host "*.example.com", that name has a "*". It
 * looks like a pattern, but all requests send the same text, so they have one count.
 */
function isGatewayRoute({ key, value }: RatelimitRule): boolean {
  return key === value && key.includes("*");
}

/** Completes the rules: each `replaces` the policies of the limits that it names. Empty lists are left out. */
function resolveReplaces(
  rules: readonly PendingRule[],
  findPolicies: (limitName: string) => string[],
): DescriptorRule[] {
  return rules.map(({ fields, replacedLimitNames, children }) => {
    const rule: RuleDraft = { ...fields };
    const policies = replacedLimitNames.flatMap(findPolicies);
    if (policies.length > 0) rule.replaces = policies;
    if (children.length > 0) rule.descriptors = resolveReplaces(children, findPolicies);
    return rule;
  });
}
