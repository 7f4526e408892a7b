// Converts files of envoyproxy/ratelimit. Each `rate_limit` becomes a policy with one fixed window, and each descriptor
// a rule. docs/coming-from/envoy-ratelimit.md lists the differences.

import { hash } from "node:crypto";
import { fixedWindow, type PolicyOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import {
  below,
  type FileProblem,
  formatProblem,
  type Path,
  parse,
  policyName,
  type SchemaProblem,
} from "tidegate-schema";
import { YamlFile } from "tidegate-schema/yaml";
import type { DescriptorRule, Domain } from "../envoy-settings.ts";
import { idOf, reportRepeats } from "../rule-schema.ts";
import { windowOf } from "../units.ts";
import {
  CENTURY_SECONDS,
  type RatelimitFile,
  type RatelimitRule,
  ratelimitFile,
} from "./ratelimit-schema.ts";

/** Keys that change no decision. Only `tidegate ratelimit` uses them. */
const EXTRAS = ["detailed_metric", "value_to_metric", "metadata"] as const;

export interface ImportedLimits {
  readonly policies: ReadonlyMap<string, PolicyOptions>;
  readonly domains: ReadonlyMap<string, Domain>;
  readonly warnings: readonly string[];
}

/** A domain while its files are read. */
interface Draft {
  readonly rules: DescriptorRule[];
  readonly seen: Set<string>;
  /** Policies by the `name` of their limits. Until all files are read, `replaces` of a rule has such names. */
  readonly named: Map<string, string[]>;
  hasShadow?: true;
}

export class RatelimitImport {
  readonly #drafts = new Map<string, Draft>();
  readonly #policies = new Map<string, PolicyOptions>();
  /** One warning for each key without effect. */
  readonly #warnings = new Map<string, string>();
  readonly #keepsExtras: boolean;

  /** @param keepsExtras whether rules get their EXTRAS. If not, these give a warning. */
  constructor(keepsExtras: boolean) {
    this.#keepsExtras = keepsExtras;
  }

  /** Adds a file, and returns its problems. Files with the same domain are merged. */
  add(name: string, bytes: Uint8Array): FileProblem[] {
    const options = {
      requiredContent: "`domain`",
      maxBytes: 8 * 2 ** 20,
      maxValues: 500_000,
      isLenient: () => true,
    };
    const file = new YamlFile(name, bytes, options);
    if (file.data === undefined) return file.problems;
    const { value, problems } = parse(ratelimitFile, file.data);
    const found = [...file.problems, ...problems.map((problem) => file.locate(problem))];
    if (value === undefined) return found;
    if (found.length === 0) {
      const report = (problem: SchemaProblem) =>
        found.push(file.locate(below(["descriptors"], problem)));
      reportRepeats(value.descriptors, report, new Set(this.#drafts.get(value.domain)?.seen));
    }
    this.addDomain(value, file);
    return found;
  }

  /** Whether the domain has a first rule with this key and value. */
  has(domain: string, rule: RatelimitRule): boolean {
    return this.#drafts.get(domain)?.seen.has(idOf(rule)) === true;
  }

  /** Adds valid rules. Those of xDS have no file. */
  addDomain({ domain, descriptors }: RatelimitFile, file?: YamlFile): void {
    const draft: Draft = this.#drafts.get(domain) ?? {
      rules: [],
      seen: new Set(),
      named: new Map(),
    };
    this.#drafts.set(domain, draft);
    for (const rule of descriptors) draft.seen.add(idOf(rule));
    const convert = (
      rules: readonly RatelimitRule[],
      above: string,
      start: Path,
    ): DescriptorRule[] =>
      rules.map((rule, index) => {
        const { key, value } = rule;
        // Envoy Gateway repeats the name of a route as its value. A "*" in it is the host, and is sent as it is.
        const shared = rule.share_threshold || (key === value && key.includes("*"));
        const path = [...start, "descriptors", index];
        const text = `${above}.${value ? `${key}_${value}` : key}`;
        if (!this.#keepsExtras) this.#warnAbout(rule, path, file);
        const extras = this.#keepsExtras && extrasOf(rule);
        const limit = { ...this.#convertLimit(rule, text, draft), ...extras };
        const descriptors = convert(rule.descriptors, text, path);
        return { key, ...(value && { value }), ...limit, ...(shared && { shared }), descriptors };
      });
    for (const rule of convert(descriptors, domain, [])) draft.rules.push(rule);
  }

  finish(skipped: readonly string[] = []): ImportedLimits {
    const domains = new Map<string, Domain>();
    for (const [name, { rules, named, hasShadow }] of this.#drafts) {
      // Each override brings its own limit, so this one decides no request of Envoy.
      const limits = [fixedWindow({ limit: 1, window: "1s" })];
      domains.set(name, {
        overridePolicy: this.#addPolicy(`${name}-overrides`, { limits }),
        ...(hasShadow && {
          shadowOverridePolicy: this.#addPolicy(`${name}-shadow-overrides`, {
            limits,
            shadow: true,
          }),
        }),
        shareCounts: true,
        headers: false,
        chargeDenied: true,
        descriptors: resolveNames(rules, (limit) => {
          const warning = `replaces has no effect: the domain ${show(name)} has no limit with the name ${show(limit)}`;
          if (!named.has(limit)) this.#warnings.set(warning, warning);
          return named.get(limit) ?? [];
        }),
      });
    }
    return {
      domains,
      policies: this.#policies,
      warnings: [...this.#warnings.values(), ...skipped],
    };
  }

  #warnAbout(rule: RatelimitRule, path: Path, file: YamlFile | undefined): void {
    for (const key of EXTRAS) {
      if ((rule[key] ?? false) === false || this.#warnings.has(key)) continue;
      const position = file?.findPosition([...path, key], true);
      const message = `${key} has no effect: only \`tidegate ratelimit\` uses it`;
      this.#warnings.set(key, formatProblem({ message, position }));
    }
  }

  /** @param text the domain, and the keys and values of the rules down to this one. */
  #convertLimit(rule: RatelimitRule, text: string, draft: Draft): Omit<DescriptorRule, "key"> {
    if (rule.rate_limit === undefined) return {};
    const { unit, requests_per_unit: limit, unit_multiplier: times, name } = rule.rate_limit;
    const replaces = rule.rate_limit.replaces.map((other) => other.name);
    if (!unit || times * unit.seconds > CENTURY_SECONDS) return { replaces };
    const window = windowOf(unit, times);
    const policy = this.#addPolicy(text, {
      limits: [fixedWindow({ limit, window, ...(name && { name: validName(name) }) })],
      ...(rule.shadow_mode && { shadow: true }),
    });
    if (rule.shadow_mode) draft.hasShadow = true;
    if (name !== "") draft.named.set(name, [...(draft.named.get(name) ?? []), policy]);
    return { policy, replaces, ...(rule.quota_mode && { alternative: true }) };
  }

  /** Returns the name of the new policy. Counts are stored under it, so it does not depend on the line. */
  #addPolicy(text: string, options: PolicyOptions): string {
    let name = validName(text);
    for (let count = 2; this.#policies.has(name); count += 1) name = validName(`${text} ${count}`);
    this.#policies.set(name, options);
    return name;
  }
}

function extrasOf(rule: RatelimitRule): Pick<DescriptorRule, "original"> {
  const { detailed_metric: isDetailed, value_to_metric: showsValue, metadata } = rule;
  return isDetailed || showsValue || metadata
    ? { original: { isDetailed, showsValue, metadata } }
    : {};
}

/** Turns the names of limits in `replaces` into those of their policies. */
function resolveNames(
  rules: readonly DescriptorRule[],
  policiesOf: (name: string) => string[],
): DescriptorRule[] {
  return rules.map(({ replaces: names = [], descriptors = [], ...rule }) => {
    const replaces = names.flatMap(policiesOf);
    return {
      ...rule,
      ...(replaces.length > 0 && { replaces }),
      ...(descriptors.length > 0 && { descriptors: resolveNames(descriptors, policiesOf) }),
    };
  });
}

/** Returns the text if it is a valid name. Otherwise its end, which tells the rules of a domain apart, and a hash. */
function validName(text: string): string {
  if (parse(policyName, text).value !== undefined) return text;
  const words = text
    .split(".")
    .map(withoutRepeat)
    .join(".")
    // The long words of Envoy Gateway would push the route out: "rule/0/match/1", and those of a range of addresses.
    .replace(/\brule[/-](\d+)[/-]match[/-](-?\d+)/g, "r$1m$2")
    .replaceAll(".masked_remote_address_", ".net-")
    .replace(/[^\w.-]+/g, "-");
  const end = words.length > 55 ? words.slice(-55).replace(/^[^.-]{0,12}(?=[.-])/, "") : words;
  const name = `${end}-${hash("sha256", text).slice(0, 8)}`;
  return name.replace(/-(?=[.-])/g, "").replace(/^[_.-]+/, "");
}

/** Returns "a" for "a_a", the text of a rule whose value is its key. */
function withoutRepeat(text: string): string {
  const half = text.slice(0, text.length / 2);
  return text === `${half}_${half}` ? half : text;
}
