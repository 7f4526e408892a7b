// Converts the resources of xDS to policies and domains. Each resource is a domain with a tree of rules.
// A rejection would hold back all rules, and control planes show it to nobody. So only the invalid rules are skipped.

import { describeProblem, show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Steps } from "tidegate-control/base";
import { parse, type SchemaProblem } from "tidegate-schema";
import { type ImportedLimits, RatelimitImport } from "../ratelimit/ratelimit-import.ts";
import { type RatelimitFile, ratelimitFile } from "../ratelimit/ratelimit-schema.ts";
import {
  type DiscoveryResponse,
  decodeDomain,
  decodeRule,
  RESOURCE_TYPE,
  type RuleData,
} from "./xds-messages.ts";

type Skip = (reason: string) => void;

/** @throws Error if a resource is not the configuration of a rate limit service. */
export function* importResources(
  { resources }: DiscoveryResponse,
  keepsExtras: boolean,
): Steps<ImportedLimits> {
  const imported = new RatelimitImport(keepsExtras);
  const warnings: string[] = [];
  let hasDomain = false;

  for (const { type, value } of resources) {
    if (type !== RESOURCE_TYPE) throw new Error(`a resource has the type ${show(type)}`);

    const { domain, descriptors } = decodeDomain(value);
    if (domain === "") {
      warnings.push("a resource without a domain is skipped");
      continue;
    }
    hasDomain = true;

    // The domain exists even if it has no valid rule.
    imported.addDomain({ domain, descriptors: [] });
    const skip: Skip = (reason) =>
      warnings.push(`a rule of the domain ${show(domain)} is skipped: ${reason}`);
    for (const encodedRule of descriptors) {
      importRule(imported, domain, encodedRule, skip);
      yield;
    }
  }

  // A message of another kind can decode as an empty one. It must not lift all limits.
  if (resources.length > 0 && !hasDomain) throw new Error("no resource has a domain");
  return imported.finish(warnings);
}

/** Adds a top-level rule, with the valid rules below it. */
function importRule(
  imported: RatelimitImport,
  domain: string,
  encodedRule: Uint8Array,
  skip: Skip,
): void {
  try {
    const valid = pruneUntilValid({ domain, descriptors: [decodeRule(encodedRule)] }, skip);
    const [rule] = valid.descriptors;
    if (rule && imported.hasRule(domain, rule)) skip(`${show(rule.key)} repeats an earlier rule`);
    else imported.addDomain(valid);
  } catch (error) {
    skip(messageOf(error));
  }
}

/**
 * Removes each invalid rule from `root`. If only its limit is invalid, the rule stays, and so do the rules below it.
 * Each round removes at least one rule or limit, or throws, so the loop ends.
 */
function pruneUntilValid(root: RuleData & { domain: string }, skip: Skip): RatelimitFile {
  for (;;) {
    const { value, problems } = parse(ratelimitFile, root);
    if (value !== undefined && problems.length === 0) return value;

    // Locate all problems first, because a removal shifts the indexes in their paths.
    const located = problems.map((problem) => locateProblem(root, problem));
    for (const { parent, rule, keys, problem } of located) {
      const reason = describeProblem(problem);
      if (parent === undefined) throw new Error(reason);
      skip(`${keys.join(" > ")}: ${reason}`);

      if (problem.path[0] === "rate_limit") delete rule.rate_limit;
      else parent.descriptors = (parent.descriptors ?? []).filter((sibling) => sibling !== rule);
    }
  }
}

interface LocatedProblem {
  readonly rule: RuleData;
  /** Undefined if the problem is in the root. */
  readonly parent: RuleData | undefined;
  /** The keys of the rules from the top down to this one. For Envoy Gateway, they name the route. */
  readonly keys: readonly string[];
  /** With a path that starts at the rule. */
  readonly problem: SchemaProblem;
}

/** Follows a path such as ["descriptors", 0, "descriptors", 2, "rate_limit"] down to its rule. */
function locateProblem(root: RuleData, problem: SchemaProblem): LocatedProblem {
  const keys: string[] = [];
  let parent: RuleData | undefined;
  let rule = root;
  let { path } = problem;

  while (path[0] === "descriptors" && path.length > 1) {
    parent = rule;
    rule = parent.descriptors![Number(path[1])]!;
    keys.push(rule.key || '""');
    path = path.slice(2);
  }
  return {
    rule,
    parent,
    keys,
    problem: { ...problem, path: path.length > 0 ? path : ["the rule"] },
  };
}
