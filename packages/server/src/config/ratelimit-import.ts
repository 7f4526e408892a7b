// Converts files of envoyproxy/ratelimit. Each `rate_limit` becomes a policy with one fixed window, and each descriptor
// a rule. docs/coming-from/envoy-ratelimit.md lists the differences.

import { hash } from "node:crypto";
import { fixedWindow, type PolicyOptions } from "tidegate";
import { show, validateNumber, validateWord } from "tidegate/validation";
import type { DescriptorRule, Domain } from "../doors/envoy/envoy-configuration.ts";
import { MAX_UINT32, UNITS, windowOf } from "../doors/envoy/units.ts";
import { formatProblem } from "./problem.ts";
import { type Fields, type Match, type RuleFormat, RuleReader } from "./rule-reader.ts";
import { countTo, ungrouped } from "./validators.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

/** Keys that change no decision, and the reason why they have no effect here. */
const WITHOUT_EFFECT = {
  detailed_metric: "metrics are by policy, and the dashboard shows the top keys",
  value_to_metric: "metrics are by policy, and the dashboard shows the top keys",
  metadata: "Tidegate sends no dynamic metadata",
};
const RULE_KEYS = [
  "rate_limit",
  "shadow_mode",
  "share_threshold",
  "quota_mode",
  ...Object.keys(WITHOUT_EFFECT),
];
const LIMIT_KEYS = [
  "unit",
  "requests_per_unit",
  "unit_multiplier",
  "unlimited",
  "name",
  "replaces",
];
const UNIT_NAMES = UNITS.map(({ name }) => name).reverse();
const CENTURY_SECONDS = 100 * UNITS[0].seconds;

/** A domain while its files are read. */
interface Draft {
  readonly name: string;
  readonly rules: DescriptorRule[];
  readonly seen: Set<string>;
  /** Policies by the `name` of their limits. Until all files are read, `replaces` of a rule has such names. */
  readonly named: Map<string, string[]>;
}

export class RatelimitImport {
  readonly #drafts = new Map<string, Draft>();
  readonly #policies = new Map<string, PolicyOptions>();
  /** One warning for each key without effect. */
  readonly #warnings = new Map<string, string>();

  /** Adds a file, and reports its problems to it. Files with the same domain are merged. */
  add(file: YamlFile): void {
    const { root } = file;
    if (root === null) return;
    const reader = new RuleReader(file);
    const top = { path: "", name: "", key: root, value: root };
    const fields = reader.map(top, ["domain", "descriptors"], "{ domain: edge, descriptors: [] }");
    if (fields === undefined) return;
    const name = reader.text(fields.get("domain")) ?? "";
    if (name === "")
      file.report(root, "domain is missing: write the domain of Envoy's rate limit filter");
    const draft: Draft = this.#drafts.get(name) ?? {
      name,
      rules: [],
      seen: new Set(),
      named: new Map(),
    };
    this.#drafts.set(name, draft);
    const format: RuleFormat = {
      keys: RULE_KEYS,
      read: (rule, path) => ({
        ...this.#readLimit(reader, rule, path, draft),
        ...this.#readFlags(reader, rule, path.at(-1)!),
      }),
    };
    draft.rules.push(...reader.rules(fields.get("descriptors"), format, draft.seen));
  }

  finish() {
    const domains = new Map<string, Domain>();
    for (const { name, rules, named } of this.#drafts.values()) {
      // Each override brings its own limit, so this one decides no request of Envoy.
      const limits = [fixedWindow({ limit: 1, window: "1s" })];
      const overridePolicy = this.#addPolicy(`${name}-overrides`, { limits });
      domains.set(name, {
        overridePolicy,
        headers: false,
        chargeDenied: true,
        descriptors: resolveNames(rules, (limit) => {
          const warning = `replaces has no effect: the domain ${show(name)} has no limit with the name ${show(limit)}`;
          if (!named.has(limit)) this.#warnings.set(warning, warning);
          return named.get(limit) ?? [];
        }),
      });
    }
    return { domains, policies: this.#policies, warnings: [...this.#warnings.values()] };
  }

  #readFlags(
    reader: RuleReader,
    rule: Fields,
    { value = "" }: Match,
  ): Pick<DescriptorRule, "shared"> {
    const { file } = reader;
    for (const [key, reason] of Object.entries(WITHOUT_EFFECT)) {
      const field = rule.get(key);
      if (field === undefined || this.#warnings.has(key) || file.readScalar(field) === false)
        continue;
      this.#warnings.set(
        key,
        formatProblem({ message: `${key} has no effect: ${reason}`, place: file.place(field.key) }),
      );
    }
    const share = rule.get("share_threshold");
    if (!share || !reader.flag(share)) return {};
    if (!value.includes("*"))
      file.report(share, `${share.path} needs a value with "*", got ${show(value)}`);
    return { shared: true };
  }

  #readLimit(
    reader: RuleReader,
    rule: Fields,
    path: readonly Match[],
    draft: Draft,
  ): Omit<DescriptorRule, "key"> {
    const field = rule.get("rate_limit");
    const fields =
      field && reader.map(field, LIMIT_KEYS, "{ unit: minute, requests_per_unit: 10 }");
    if (!field || !fields) return {};
    const name = reader.text(fields.get("name")) ?? "";
    const replaces = readReplaces(reader, fields.get("replaces"), name);
    const numbers = readNumbers(reader, field, fields);
    if (numbers === undefined) return { replaces };
    const { limit, window } = numbers;
    const words = path.map(({ key, value }) => (value === undefined ? key : `${key}_${value}`));
    const policy = this.#addPolicy([draft.name, ...words].join("."), {
      limits: [
        fixedWindow({ limit: limit || 1, window, ...(name !== "" && { name: validName(name) }) }),
      ],
      ...(reader.flag(rule.get("shadow_mode")) && { shadow: true }),
      // A limit cannot be 0.
      ...(limit === 0 && { overrides: [{ key: "*", blocked: true }] }),
    });
    if (name !== "") draft.named.set(name, [...(draft.named.get(name) ?? []), policy]);
    return { policy, replaces, ...(reader.flag(rule.get("quota_mode")) && { alternative: true }) };
  }

  /** Returns the name of the new policy. Counts are stored under it, so it does not depend on the line. */
  #addPolicy(text: string, options: PolicyOptions): string {
    let name = validName(text);
    for (let count = 2; this.#policies.has(name); count += 1) name = validName(`${text} ${count}`);
    this.#policies.set(name, options);
    return name;
  }
}

/** Returns undefined if the limit is `unlimited` or invalid. */
function readNumbers(reader: RuleReader, owner: Field, fields: Fields) {
  const { file } = reader;
  const [unitField, requests, times] = ["unit", "requests_per_unit", "unit_multiplier"].map((key) =>
    fields.get(key),
  );
  const word = reader.text(unitField)?.toLowerCase() ?? "";
  const isUnlimited = reader.flag(fields.get("unlimited")) === true;
  if (isUnlimited === (word !== "")) {
    file.report(
      owner,
      `${owner.path} must have either a unit, such as unit: minute, or unlimited: true`,
    );
  }
  if (isUnlimited || word === "") return undefined;
  const valid = file.readValue(unitField!, (path) => validateWord(path, word, UNIT_NAMES));
  const unit = UNITS.find(({ name }) => name === valid);
  if (unit === undefined) return undefined;
  const multiplier =
    times && file.readValue(times, countTo(Math.floor(CENTURY_SECONDS / unit.seconds)));
  const limit = requests && file.readValue(requests, validateRequests);
  return { limit: limit ?? 0, window: windowOf(unit, multiplier ?? 1) };
}

function validateRequests(field: string, value: unknown): number {
  return validateNumber(field, ungrouped(value), { least: 0, most: MAX_UINT32, whole: true });
}

function readReplaces(reader: RuleReader, list: Field | undefined, ownName: string): string[] {
  const items = (list && reader.file.readList(list, "a list such as [{ name: basic }]")) ?? [];
  return items.map((item) => {
    const name = reader.text(reader.map(item, ["name"], "{ name: basic }")?.get("name")) ?? "";
    if (name === "" || name === ownName) {
      reader.file.report(
        item,
        `${item.path}.name must be the name of another limit, got ${show(name)}`,
      );
    }
    return name;
  });
}

/** Turns the names of limits in `replaces` into those of their policies. */
function resolveNames(
  rules: readonly DescriptorRule[],
  policiesOf: (name: string) => string[],
): DescriptorRule[] {
  return rules.map(({ replaces: names = [], descriptors, ...rule }) => {
    const replaces = names.flatMap(policiesOf);
    return {
      ...rule,
      ...(replaces.length > 0 && { replaces }),
      ...(descriptors && { descriptors: resolveNames(descriptors, policiesOf) }),
    };
  });
}

/** Returns the text if it is a valid name; otherwise its valid characters and a hash. */
function validName(text: string): string {
  if (/^[A-Za-z\d][\w.-]{0,63}$/.test(text)) return text;
  const start = text.replace(/[^\w.-]+/g, "").slice(0, 55);
  return `${start}-${hash("sha256", text).slice(0, 8)}`.replace(/^[_.-]+/, "");
}
