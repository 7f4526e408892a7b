// Converts the resources of xDS to policies and domains. A control plane shows a rejection to nobody, so a rule that
// cannot be used is skipped, and the others apply.

import { describeProblem, show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Steps } from "tidegate-control/base";
import { parse, type SchemaProblem } from "tidegate-schema";
import { type ImportedLimits, RatelimitImport } from "../ratelimit/ratelimit-import.ts";
import { ratelimitFile } from "../ratelimit/ratelimit-schema.ts";
import {
  type DiscoveryResponse,
  decodeDomain,
  decodeRule,
  RESOURCE_TYPE,
  type RuleData,
} from "./xds-messages.ts";

/** @throws Error if a resource is no configuration of a rate limit service. */
export function* importResources(
  { resources }: DiscoveryResponse,
  keepsExtras: boolean,
): Steps<ImportedLimits> {
  const imported = new RatelimitImport(keepsExtras);
  const skipped: string[] = [];
  let hasDomain = false;
  for (const { type, value } of resources) {
    if (type !== RESOURCE_TYPE) throw new Error(`a resource has the type ${show(type)}`);
    const { domain, descriptors } = decodeDomain(value);
    const skip = (reason: string) =>
      skipped.push(`a rule of the domain ${show(domain)} is skipped: ${reason}`);
    if (domain === "") {
      skipped.push("a resource without a domain is skipped");
      continue;
    }
    hasDomain = true;
    imported.addDomain({ domain, descriptors: [] });
    for (const bytes of descriptors) {
      try {
        const usable = removeInvalidRules({ domain, descriptors: [decodeRule(bytes)] }, skip);
        const [rule] = usable.descriptors;
        if (rule && imported.has(domain, rule)) skip(`${show(rule.key)} repeats an earlier rule`);
        else imported.addDomain(usable);
      } catch (error) {
        skip(messageOf(error));
      }
      yield;
    }
  }
  // A message of another kind can decode as an empty one. It must not lift all limits.
  if (resources.length > 0 && !hasDomain) throw new Error("no resource has a domain");
  return imported.finish(skipped);
}

/** Removes each limit and each rule that has a problem. A wrong limit does not take the rules below it along. */
function removeInvalidRules(data: RuleData & { domain: string }, skip: (reason: string) => void) {
  for (;;) {
    const { value, problems } = parse(ratelimitFile, data);
    if (problems.length === 0) return value!;
    // The paths are valid only until the first rule is removed.
    const wrong = problems.map((problem) => locate(data, problem));
    for (const { parent, rule, keys, problem } of wrong) {
      const path = problem.path.length > 0 ? problem.path : ["the rule"];
      const reason = describeProblem({ ...problem, path });
      if (parent === undefined) throw new Error(reason);
      skip(`${keys.join(" > ")}: ${reason}`);
      if (path[0] === "rate_limit") delete rule.rate_limit;
      else parent.descriptors = parent.descriptors!.filter((other) => other !== rule);
    }
  }
}

/** Finds the rule of a problem. Its keys, and those of the rules above it, name the route. */
function locate(data: RuleData, { path, ...problem }: SchemaProblem) {
  const rules = [data];
  for (; path[0] === "descriptors" && path.length > 1; path = path.slice(2))
    rules.push(rules.at(-1)!.descriptors![path[1] as number]!);
  const keys = rules.slice(1).map(({ key }) => key || '""');
  return { parent: rules.at(-2), rule: rules.at(-1)!, keys, problem: { ...problem, path } };
}
