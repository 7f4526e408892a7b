// Finds the rule of a descriptor, as envoyproxy/ratelimit does. A descriptor is a list of entries, each a key with a
// value, and each entry leads one level down the tree of rules. On each level the rule with the exact value wins, then
// the first pattern that matches, then the rule without a value. There is no backtracking.

import { addressKey } from "tidegate/internal/options";
import { buildDescriptorKey, toBytes } from "./descriptor-key.ts";
import type { DescriptorRule, Domain } from "./envoy-settings.ts";
import type { DescriptorEntry } from "./read-request.ts";

export interface IndexedDomain extends Domain {
  readonly tree: RuleTree;
  /** Replaces `chargeDenied`. See charge-denials.ts. */
  readonly chargesOnlyDenials: boolean;
}

/** One level of rules, by the key of the entry. */
type RuleTree = ReadonlyMap<string, Branches>;

interface Branches {
  readonly byExactValue: ReadonlyMap<string, Branch>;
  /** In the order of the configuration, except that the rule without a value is last. */
  readonly patterns: readonly Branch[];
}

interface Branch {
  readonly rule: DescriptorRule;
  /** The rule's value, split at each "*". An exact value has one literal. */
  readonly literals: readonly string[];
  readonly next: RuleTree;
}

const NO_RULES: RuleTree = new Map();

export function createRuleTree(rules: readonly DescriptorRule[]): RuleTree {
  const tree = new Map<string, Branches>();
  for (const [key, rulesOfKey] of Map.groupBy(rules, (rule) => toBytes(rule.key))) {
    tree.set(key, createBranches(rulesOfKey));
  }
  return tree;
}

function createBranches(rules: readonly DescriptorRule[]): Branches {
  const byExactValue = new Map<string, Branch>();
  const patterns: Branch[] = [];
  const catchAlls: Branch[] = [];

  for (const rule of rules) {
    const value = toBytes(rule.value ?? "*");
    const next = rule.descriptors ? createRuleTree(rule.descriptors) : NO_RULES;
    const branch = { rule, literals: value.split("*"), next };

    if (rule.value === undefined) catchAlls.push(branch);
    else if (value.includes("*")) patterns.push(branch);
    else byExactValue.set(value, branch);
  }
  return { byExactValue, patterns: [...patterns, ...catchAlls] };
}

/** Returns the rule of the last entry, and the key for the limiter; undefined if an entry has no rule. */
export function findRule(
  tree: RuleTree,
  entries: readonly DescriptorEntry[],
): { readonly rule: DescriptorRule; readonly key: string } | undefined {
  const keyValues: string[] = [];
  let level = tree;
  let rule: DescriptorRule | undefined;

  for (const entry of entries) {
    const branch = findBranch(level, entry);
    if (branch === undefined) return undefined;
    rule = branch.rule;
    level = branch.next;

    // A value is part of the key only if the rule counts several values separately.
    const isExact = branch.literals.length === 1;
    if (!isExact && !rule.shared) keyValues.push(normalizeValue(entry.value, rule));
  }
  return rule === undefined ? undefined : { rule, key: buildDescriptorKey(keyValues) };
}

interface Trace {
  /** The rule of each entry, up to the first entry that has none. */
  readonly matched: DescriptorRule[];
  /** Whether there are rules for that entry's key, though not for its value. */
  readonly isKeyKnown: boolean;
}

/** Follows the entries as far as they have rules. It is for reports; findRule() walks the tree without this list. */
export function traceRules(tree: RuleTree, entries: readonly DescriptorEntry[]): Trace {
  const matched: DescriptorRule[] = [];
  let level = tree;

  for (const entry of entries) {
    const branch = findBranch(level, entry);
    if (branch === undefined) return { matched, isKeyKnown: level.has(entry.key) };
    matched.push(branch.rule);
    level = branch.next;
  }
  return { matched, isKeyKnown: false };
}

function findBranch(level: RuleTree, { key, value }: DescriptorEntry): Branch | undefined {
  const branches = level.get(key);
  if (branches === undefined) return undefined;

  // Most levels have no exact values, and then the value need not be hashed.
  const exact = branches.byExactValue.size > 0 ? branches.byExactValue.get(value) : undefined;
  if (exact !== undefined) return exact;

  for (const branch of branches.patterns) {
    if (branch.rule.value === undefined || matchesPattern(branch.literals, value)) return branch;
  }
  return undefined;
}

/** Uses no regular expression: with several "*", a long value could make one backtrack for minutes. */
function matchesPattern(literals: readonly string[], value: string): boolean {
  let position = 0;
  for (let index = 0; index < literals.length - 1; index += 1) {
    const literal = literals[index]!;
    if (index === 0 && !value.startsWith(literal)) return false;

    const start = value.indexOf(literal, position);
    if (start === -1) return false;
    position = start + literal.length;
  }
  return value.slice(position).endsWith(literals.at(-1)!);
}

/** With `ipv6Prefix`, all addresses of an IPv6 network count as one client. */
function normalizeValue(value: string, { ipv6Prefix }: DescriptorRule): string {
  if (ipv6Prefix === undefined) return value;
  return addressKey(value, ipv6Prefix) ?? value;
}
