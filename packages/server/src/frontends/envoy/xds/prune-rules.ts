// Makes a tree of rules from a control plane valid, by removing whatever its schema rejects.

import { describeProblem } from "tidegate/internal/options";
import { parse, type SchemaProblem } from "tidegate-schema";
import { type RatelimitFile, ratelimitFile } from "../ratelimit/ratelimit-schema.ts";
import type { RuleData } from "./xds-messages.ts";

/**
 * Removes each invalid rule from `root`. If only its limit is invalid, the rule stays, and so do the rules below it.
 * Each round removes at least one rule or limit, or throws, so the loop ends.
 * @param skip receives the reason for each removal.
 */
export function pruneUntilValid(
  root: RuleData & { domain: string },
  skip: (reason: string) => void,
): RatelimitFile {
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
