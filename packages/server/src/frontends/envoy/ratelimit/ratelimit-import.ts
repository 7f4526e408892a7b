// Collects the files of envoyproxy/ratelimit, Envoy's reference service, and returns them as policies and domains. Each
// file has one domain with a tree of rules. docs/coming-from/envoy-ratelimit.md lists the differences.

import type { PolicyOptions } from "tidegate";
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
import type { Domain } from "../envoy-settings.ts";
import { reportRepeats, ruleIdOf } from "../rule-schema.ts";
import { DomainImport, ImportedPolicies } from "./domain-import.ts";
import { ExtrasWarnings } from "./extras-warnings.ts";
import {
  isMisplacedKey,
  type RatelimitFile,
  type RatelimitRule,
  ratelimitFile,
} from "./ratelimit-schema.ts";

export const YAML_OPTIONS = {
  requiredContent: "`domain`",
  maxBytes: 8 * 2 ** 20,
  maxValues: 500_000,
  isLenient: () => true,
  extendsMaps: isMapOfRule,
};

/** Go decodes a rule's second `rate_limit` or `metadata` into the first. The maps within them are replaced. */
function isMapOfRule(path: Path): boolean {
  return path.findIndex((name) => name === "rate_limit" || name === "metadata") === path.length - 1;
}

export interface ImportedLimits {
  readonly policies: ReadonlyMap<string, PolicyOptions>;
  readonly domains: ReadonlyMap<string, Domain>;
  readonly warnings: readonly string[];
}

/** Collects files or domains, and merges those with the same domain. Call finish() once, after the last of them. */
export class RatelimitImport {
  readonly #domains = new Map<string, DomainImport>();
  readonly #policies = new ImportedPolicies();
  readonly #extrasWarnings = new ExtrasWarnings();
  readonly #fileWarnings: FileProblem[] = [];
  readonly #keepsExtras: boolean;

  /** @param keepsExtras whether rules keep their settings for metrics and metadata. If not, these cause a warning. */
  constructor(keepsExtras: boolean) {
    this.#keepsExtras = keepsExtras;
  }

  /** Adds the valid rules of a file, and returns its problems. */
  addFile(name: string, bytes: Uint8Array): FileProblem[] {
    const file = new YamlFile(name, bytes, YAML_OPTIONS);
    if (file.data === undefined) return file.problems;

    const parsed = parse(ratelimitFile, file.data);
    const problems = [...file.problems];
    for (const warning of file.warnings) this.#fileWarnings.push(warning);
    for (const problem of parsed.problems) {
      if (isMisplacedKey(problem)) this.#fileWarnings.push(warnOfMisplacedKey(problem.path, file));
      else problems.push(file.locate(problem));
    }
    if (parsed.value === undefined) return problems;

    // The schema has found the repeats within this file. This finds those of an earlier file.
    if (problems.length === 0) {
      const { domain, descriptors } = parsed.value;
      const report = (problem: SchemaProblem) =>
        problems.push(file.locate(below(["descriptors"], problem)));
      reportRepeats(descriptors, report, this.#domains.get(domain)?.topLevelIds);
    }

    this.addDomain(parsed.value, file);
    return problems;
  }

  /** Adds rules that have been validated. Those from xDS have no file. */
  addDomain({ domain: name, descriptors }: RatelimitFile, file?: YamlFile): void {
    let domain = this.#domains.get(name);
    if (domain === undefined) {
      domain = new DomainImport(name, this.#policies, this.#keepsExtras);
      this.#domains.set(name, domain);
    }

    domain.addRules(descriptors);
    if (!this.#keepsExtras) this.#extrasWarnings.add(descriptors, file);
  }

  /** Whether the domain already has a top-level rule with this key and value. */
  hasRule(domain: string, rule: RatelimitRule): boolean {
    return this.#domains.get(domain)?.topLevelIds.has(ruleIdOf(rule)) ?? false;
  }

  /** @param callerWarnings are appended to the warnings of the import. */
  finish(callerWarnings: readonly string[]): ImportedLimits {
    const domains = new Map<string, Domain>();
    const warnings = [...this.#fileWarnings.map(formatProblem), ...this.#extrasWarnings.list()];

    for (const [name, domainImport] of this.#domains) {
      const { domain, unknownLimitNames } = domainImport.finish();
      domains.set(name, domain);
      for (const limitName of unknownLimitNames) {
        warnings.push(
          `replaces has no effect: the domain ${show(name)} has no limit with the name ${show(limitName)}`,
        );
      }
    }

    const policies = this.#policies.byName;
    return { domains, policies, warnings: [...new Set(warnings), ...callerWarnings] };
  }
}

function warnOfMisplacedKey(path: Path, file: YamlFile): FileProblem {
  const message = `${path.at(-1)} has no effect on this level, as in envoyproxy/ratelimit: check its indentation`;
  return { message, position: file.findPosition(path, true) };
}
