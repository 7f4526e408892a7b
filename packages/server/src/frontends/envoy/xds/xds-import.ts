// Converts the resources of xDS to policies and domains. Each resource is a domain with a tree of rules.
// A rejection would hold back all rules, and control planes show it to nobody. So only the invalid rules are skipped.

import { show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Steps } from "tidegate-control/base";
import { type ImportedLimits, RatelimitImport } from "../ratelimit/ratelimit-import.ts";
import { pruneUntilValid } from "./prune-rules.ts";
import { type DiscoveryResponse, decodeDomain, decodeRule, RESOURCE_TYPE } from "./xds-messages.ts";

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
