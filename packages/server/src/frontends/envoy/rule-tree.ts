// Finds the rule of a descriptor, as envoyproxy/ratelimit does. For each entry it takes the rule with the exact value,
// or else the first pattern that matches, or else the rule without a value. It never goes back to an earlier entry.

import { addressKey } from "tidegate/internal/options";
import { buildDescriptorKey, toBytes } from "./descriptor-key.ts";
import type { DescriptorRule } from "./envoy-settings.ts";
import type { DescriptorEntry } from "./read-request.ts";

/** The rules for one entry, by its key. */
export type RuleTree = ReadonlyMap<string, Branches>;

interface Branches {
  readonly exact: ReadonlyMap<string, Branch>;
  /** The rule without a value is the last. */
  readonly patterns: readonly Branch[];
}

interface Branch {
  readonly rule: DescriptorRule;
  /** The value, split at each "*". */
  readonly parts: readonly string[];
  readonly next: RuleTree;
}

const NO_RULES: RuleTree = new Map();

export function createRuleTree(rules: readonly DescriptorRule[]): RuleTree {
  const tree = new Map<string, Branches>();
  for (const [key, keyRules] of Map.groupBy(rules, (rule) => toBytes(rule.key))) {
    const branches = keyRules
      .sort((a, b) => Number(a.value === undefined) - Number(b.value === undefined))
      .map((rule) => ({
        rule,
        parts: toBytes(rule.value ?? "*").split("*"),
        next: rule.descriptors ? createRuleTree(rule.descriptors) : NO_RULES,
      }));
    const exact = branches.filter(({ parts }) => parts.length === 1);
    tree.set(key, {
      exact: new Map(exact.map((branch) => [branch.parts[0]!, branch])),
      patterns: branches.filter(({ parts }) => parts.length > 1),
    });
  }
  return tree;
}

/**
 * Returns the rule of the last entry, and a key of the values that no rule fixes. Undefined without a match.
 * @param trail receives the rule of each entry.
 */
export function findRule(
  tree: RuleTree,
  entries: readonly DescriptorEntry[],
  trail?: DescriptorRule[],
): { readonly rule: DescriptorRule; readonly key: string } | undefined {
  const values: string[] = [];
  let branch: Branch | undefined;
  for (const { key, value } of entries) {
    const branches: Branches | undefined = (branch?.next ?? tree).get(key);
    branch = branches && findBranch(branches, value);
    if (branch === undefined) return undefined;
    trail?.push(branch.rule);
    const { shared, ipv6Prefix } = branch.rule;
    if (branch.parts.length === 1 || shared === true) continue;
    values.push(ipv6Prefix === undefined ? value : (addressKey(value, ipv6Prefix) ?? value));
  }
  return branch && { rule: branch.rule, key: buildDescriptorKey(values) };
}

/** Returns the rules of the entries before the first one without a rule, and whether some rule has that one's key. */
export function findMismatch(tree: RuleTree, entries: readonly DescriptorEntry[]) {
  const matched: DescriptorRule[] = [];
  let rules = tree;
  for (const { key, value } of entries) {
    const branch = rules.has(key) && findBranch(rules.get(key)!, value);
    if (!branch) return { matched, hasKey: rules.has(key) };
    matched.push(branch.rule);
    rules = branch.next;
  }
  return { matched, hasKey: false };
}

function findBranch({ exact, patterns }: Branches, value: string): Branch | undefined {
  const found = exact.size > 0 ? exact.get(value) : undefined;
  if (found !== undefined) return found;
  for (const pattern of patterns)
    if (pattern.rule.value === undefined || matches(pattern.parts, value)) return pattern;
  return undefined;
}

/** No regular expression: with several "*", a long value could make it backtrack for minutes. */
function matches(parts: readonly string[], value: string): boolean {
  if (!value.startsWith(parts[0]!)) return false;
  let position = 0;
  for (let index = 0; index < parts.length - 1; index += 1) {
    const found = value.indexOf(parts[index]!, position);
    if (found === -1) return false;
    position = found + parts[index]!.length;
  }
  return value.slice(position).endsWith(parts.at(-1)!);
}
