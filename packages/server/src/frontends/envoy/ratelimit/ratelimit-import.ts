// Converts files of envoyproxy/ratelimit. Each `rate_limit` becomes a policy with one fixed window, and each descriptor
// a rule. docs/coming-from/envoy-ratelimit.md lists the differences.

import { fixedWindow, type PolicyOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import {
  below,
  type FileProblem,
  formatProblem,
  type Path,
  parse,
  type SchemaProblem,
} from "tidegate-schema";
import { YamlFile } from "tidegate-schema/yaml";
import type { DescriptorRule, Domain } from "../envoy-settings.ts";
import { reportRepeats, ruleIdOf } from "../rule-schema.ts";
import { windowOf } from "../units.ts";
import { toValidName } from "./policy-names.ts";
import {
  CENTURY_SECONDS,
  type RatelimitFile,
  type RatelimitRule,
  ratelimitFile,
} from "./ratelimit-schema.ts";

/** Settings for metrics and metadata. They change no decision, and only `tidegate ratelimit` uses them. */
const EXTRAS = ["detailed_metric", "value_to_metric", "metadata"] as const;

const YAML_OPTIONS = {
  requiredContent: "`domain`",
  maxBytes: 8 * 2 ** 20,
  maxValues: 500_000,
  isLenient: () => true,
};

export interface ImportedLimits {
  readonly policies: ReadonlyMap<string, PolicyOptions>;
  readonly domains: ReadonlyMap<string, Domain>;
  readonly warnings: readonly string[];
}

/** A domain while its files are read. */
interface DomainDraft {
  /** Their `replaces` has names of limits, which may be in a later file. finish() turns them into policies. */
  readonly rules: DescriptorRule[];
  readonly topLevelIds: Set<string>;
  readonly policiesByLimitName: Map<string, string[]>;
  hasShadowRule: boolean;
}

/** The place of a rule in its domain. */
interface Position {
  /** The domain, and the keys and values down to the rule, such as "edge.path_/login.user". It names the policy. */
  readonly label: string;
  /** For warnings. Rules from xDS have no file. */
  readonly file: YamlFile | undefined;
  readonly path: Path;
}

/** A rule under construction. */
type RuleDraft = { -readonly [Field in keyof DescriptorRule]: DescriptorRule[Field] };

/** Collects files or domains, and merges those with the same domain. Call finish() once, after the last of them. */
export class RatelimitImport {
  readonly #drafts = new Map<string, DomainDraft>();
  readonly #policies = new Map<string, PolicyOptions>();
  /** By the name of the setting. Only its first use gets a warning. */
  readonly #extrasWarnings = new Map<string, string>();
  readonly #keepsExtras: boolean;

  /** @param keepsExtras whether rules keep their EXTRAS. If not, these cause a warning. */
  constructor(keepsExtras: boolean) {
    this.#keepsExtras = keepsExtras;
  }

  /** Adds the valid rules of a file, and returns its problems. */
  addFile(name: string, bytes: Uint8Array): FileProblem[] {
    const file = new YamlFile(name, bytes, YAML_OPTIONS);
    if (file.data === undefined) return file.problems;

    const parsed = parse(ratelimitFile, file.data);
    const problems = [...file.problems, ...parsed.problems.map((problem) => file.locate(problem))];
    if (parsed.value === undefined) return problems;

    // The schema has found the repeats within this file. This finds those of an earlier file.
    if (problems.length === 0) {
      const { domain, descriptors } = parsed.value;
      const report = (problem: SchemaProblem) =>
        problems.push(file.locate(below(["descriptors"], problem)));
      reportRepeats(descriptors, report, this.#drafts.get(domain)?.topLevelIds);
    }

    this.addDomain(parsed.value, file);
    return problems;
  }

  /** Adds rules that have been validated. */
  addDomain({ domain, descriptors }: RatelimitFile, file?: YamlFile): void {
    let draft = this.#drafts.get(domain);
    if (draft === undefined) {
      draft = {
        rules: [],
        topLevelIds: new Set(),
        policiesByLimitName: new Map(),
        hasShadowRule: false,
      };
      this.#drafts.set(domain, draft);
    }

    for (const rule of descriptors) draft.topLevelIds.add(ruleIdOf(rule));
    const root = { label: domain, file, path: [] };
    for (const rule of this.#convertRules(descriptors, root, draft)) draft.rules.push(rule);
  }

  /** Whether the domain already has a top-level rule with this key and value. */
  hasRule(domain: string, rule: RatelimitRule): boolean {
    return this.#drafts.get(domain)?.topLevelIds.has(ruleIdOf(rule)) ?? false;
  }

  /** @param callerWarnings are appended to the warnings of the import. */
  finish(callerWarnings: readonly string[]): ImportedLimits {
    const domains = new Map<string, Domain>();
    const warnings = new Set(this.#extrasWarnings.values());

    for (const [name, draft] of this.#drafts) {
      const findPolicies = (limitName: string) => {
        const policies = draft.policiesByLimitName.get(limitName);
        if (policies !== undefined) return policies;
        warnings.add(
          `replaces has no effect: the domain ${show(name)} has no limit with the name ${show(limitName)}`,
        );
        return [];
      };

      // These settings give the domain the behaviour of envoyproxy/ratelimit.
      domains.set(name, {
        ...this.#addOverridePolicies(name, draft),
        shareCounts: true,
        headers: false,
        chargeDenied: true,
        descriptors: resolveReplaces(draft.rules, findPolicies),
      });
    }
    return { domains, policies: this.#policies, warnings: [...warnings, ...callerWarnings] };
  }

  #convertRules(
    rules: readonly RatelimitRule[],
    parent: Position,
    draft: DomainDraft,
  ): DescriptorRule[] {
    const converted: DescriptorRule[] = [];
    for (const [index, rule] of rules.entries()) {
      converted.push(this.#convertRule(rule, positionBelow(parent, rule, index), draft));
    }
    return converted;
  }

  #convertRule(source: RatelimitRule, position: Position, draft: DomainDraft): DescriptorRule {
    const { key, value, rate_limit: limit } = source;
    const rule: RuleDraft = value ? { key, value } : { key };

    const policy = this.#addLimitPolicy(source, position.label, draft);
    if (policy !== undefined) rule.policy = policy;
    if (policy !== undefined && source.quota_mode) rule.alternative = true;
    if (limit !== undefined) rule.replaces = limit.replaces.map(({ name }) => name);

    const { detailed_metric: isDetailed, value_to_metric: showsValue, metadata } = source;
    if (!this.#keepsExtras) this.#warnOfExtras(source, position);
    else if (isDetailed || showsValue || metadata)
      rule.original = { isDetailed, showsValue, metadata };

    // Envoy Gateway repeats the name of a route as its value. A "*" in it is the host, and is sent as it is.
    const isRouteName = key === value && key.includes("*");
    if (source.share_threshold || isRouteName) rule.shared = true;

    rule.descriptors = this.#convertRules(source.descriptors, position, draft);
    return rule;
  }

  #warnOfExtras(rule: RatelimitRule, { file, path }: Position): void {
    for (const setting of EXTRAS) {
      if (!rule[setting] || this.#extrasWarnings.has(setting)) continue;

      const position = file?.findPosition([...path, setting], true);
      const message = `${setting} has no effect: only \`tidegate ratelimit\` uses it`;
      this.#extrasWarnings.set(setting, formatProblem({ message, position }));
    }
  }

  /** Adds a policy for the limit of a rule, and returns its name; undefined if the rule is unlimited. */
  #addLimitPolicy(rule: RatelimitRule, label: string, draft: DomainDraft): string | undefined {
    if (rule.rate_limit === undefined) return undefined;
    const { unit, requests_per_unit: limit, unit_multiplier: multiplier, name } = rule.rate_limit;
    // The schema has reported a window that is too long.
    if (!unit || multiplier * unit.seconds > CENTURY_SECONDS) return undefined;

    const window = windowOf(unit, multiplier);
    const limits = [
      fixedWindow(name ? { limit, window, name: toValidName(name) } : { limit, window }),
    ];
    const policy = this.#addPolicy(label, rule.shadow_mode ? { limits, shadow: true } : { limits });

    if (rule.shadow_mode) draft.hasShadowRule = true;
    if (name !== "") {
      const namesakes = draft.policiesByLimitName.get(name) ?? [];
      draft.policiesByLimitName.set(name, [...namesakes, policy]);
    }
    return policy;
  }

  /** Adds the policies that count the limits which Envoy itself sends. */
  #addOverridePolicies(domain: string, { hasShadowRule }: DomainDraft) {
    // Each such request brings its own limit, so this one is only a placeholder.
    const limits = [fixedWindow({ limit: 1, window: "1s" })];
    const overridePolicy = this.#addPolicy(`${domain}-overrides`, { limits });
    if (!hasShadowRule) return { overridePolicy };

    const shadowOverridePolicy = this.#addPolicy(`${domain}-shadow-overrides`, {
      limits,
      shadow: true,
    });
    return { overridePolicy, shadowOverridePolicy };
  }

  /**
   * Returns the name of the new policy. Counters are stored under it, so it must not depend on the line in the file.
   */
  #addPolicy(label: string, options: PolicyOptions): string {
    let name = toValidName(label);
    for (let number = 2; this.#policies.has(name); number += 1)
      name = toValidName(`${label} ${number}`);
    this.#policies.set(name, options);
    return name;
  }
}

function positionBelow(parent: Position, { key, value }: RatelimitRule, index: number): Position {
  const name = value ? `${key}_${value}` : key;
  const path = [...parent.path, "descriptors", index];
  return { label: `${parent.label}.${name}`, file: parent.file, path };
}

/** Turns the names of limits in `replaces` into those of their policies, and drops empty lists. */
function resolveReplaces(
  rules: readonly DescriptorRule[],
  findPolicies: (limitName: string) => string[],
): DescriptorRule[] {
  return rules.map(({ replaces: limitNames = [], descriptors = [], ...rest }) => {
    const rule: RuleDraft = rest;
    const policies = limitNames.flatMap(findPolicies);
    if (policies.length > 0) rule.replaces = policies;
    if (descriptors.length > 0) rule.descriptors = resolveReplaces(descriptors, findPolicies);
    return rule;
  });
}
