// Writes the policies in force as a configuration file, and the plans of many keys as an `overridesFile`.

import type { OverrideOptions } from "tidegate";
import { readLimitId, readPolicyIds } from "tidegate/internal/options";
import {
  defineOverride,
  endOf,
  type LivePolicy,
  layered,
  type OverrideDefinition,
  optionsOf,
  type PolicyDefinition,
  untilOf,
} from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { escapeUnicode } from "../../base/words.ts";
import { CSV_HEADER, fitsCsv, writeCsvRows } from "../../config/overrides-csv.ts";
import type { Control } from "../../node/changes/control.ts";
import { overridesAt } from "../../node/reports/pages.ts";

/** If more keys of a policy have only a plan, they go into a file of their own. */
const MAX_PLANS_IN_YAML = 100;

export function* exportYaml(
  control: Control,
  names: readonly string[],
  nowMs: number,
): Steps<Buffer> {
  const { policies } = control;
  const pieces = new Pieces();
  pieces.add(
    `# The policies of revision ${policies.revision}. ` +
      "Settings such as store and access are not included.\n" +
      "# Grants are left out. They stay in force in the log of changes.\n",
  );
  // A copy in the file would replace an imported policy, and hide all later edits of its source.
  const own = names.filter(
    (name) => !policies.sources?.[name]?.isImported || policies.byName.get(name)?.change,
  );
  if (own.length < names.length)
    pieces.add(
      `# Left out: ${names.length - own.length} policies of envoy.files or envoy.xds. ` +
        "Do not remove their blocks and overrides that were set at run time.\n",
    );
  pieces.add(own.length === 0 ? "\npolicies: {}\n" : "\npolicies:\n");
  for (const name of own) {
    const policy = policies.byName.get(name);
    if (policy === undefined) continue;
    const { isImported, overridesFile } = policies.sources?.[name] ?? {};
    let plans = 0;
    let covered = 0;
    for (const override of lasting(control, name, nowMs)) {
      if (fitsCsv(override)) plans += 1;
      if (override.isCovered) covered += 1;
      yield;
    }
    const hasFile = plans > MAX_PLANS_IN_YAML || overridesFile !== undefined;
    pieces.add(writeBlock({ [name]: policy.definition }, "  "));
    if (hasFile) pieces.add(`    overridesFile: ${name}.overrides.csv\n`);
    if (overridesFile !== undefined)
      pieces.add(
        `    # If another program writes ${writeFlow(overridesFile)}, keep that name instead.\n`,
      );
    if (policies.codeOf(name))
      pieces.add("    # From the code of an application, which reads no file. Keep its changes.\n");
    if (isImported)
      pieces.add(
        "    # Changed at run time. It replaces the policy of envoy.files or envoy.xds.\n",
      );
    if (covered > 0)
      pieces.add(
        `    # Left out: ${covered} blocks or limits that temporarily replace a key's override.\n`,
      );
    let heading = "    overrides:\n";
    for (const override of lasting(control, name, nowMs)) {
      yield;
      if (hasFile && fitsCsv(override)) continue;
      const flow = (fields: object) =>
        writeFlow({ key: override.key, ...defineOverride({ ...override, ...fields }) });
      const limits = matchingLimits(policy, override);
      if (limits !== override.limits) {
        pieces.add(`    # Left out: the limits that replace nothing in ${flow({})}\n`);
        if ((limits ?? override.plan) === undefined) continue;
      }
      pieces.add(`${heading}      - ${flow({ limits })}\n`);
      heading = "";
    }
    yield;
  }
  return pieces.join();
}

/** Leaves out unnamed limits that no longer match. A file would reject them, or apply them to its single limit. */
function matchingLimits(policy: LivePolicy, override: OverrideOptions): OverrideOptions["limits"] {
  const { limits, only } = override;
  if (limits === undefined || only) return limits;
  const kept = limits.filter(
    (limit) =>
      policy.lacks({ ...override, limits: [limit] }).length === 0 ||
      limit.name?.includes("/") === false ||
      limit.name === readLimitId({ ...limit, name: undefined }),
  );
  if (kept.length === limits.length) return limits;
  return kept.length > 0 ? kept : undefined;
}

export function* exportCsv(control: Control, name: string, nowMs: number): Steps<Buffer> {
  const pieces = new Pieces();
  pieces.add(CSV_HEADER);
  for (const override of lasting(control, name, nowMs)) {
    if (fitsCsv(override)) pieces.add(writeCsvRows([override]));
    yield;
  }
  return pieces.join();
}

/** Returns the overrides in force; the one below, if a change covers it only for a while. That change stays anyway. */
function* lasting(
  { policies, changes }: Control,
  name: string,
  nowMs: number,
): Generator<OverrideOptions & { readonly isCovered?: true }> {
  const policy = policies.byName.get(name);
  const file = policies.inFile(name, undefined) as PolicyDefinition | null;
  const ids = file ? readPolicyIds(file) : undefined;
  for (const override of policy ? overridesAt(policy, nowMs) : []) {
    const { key } = override;
    const cover = override.until === undefined ? undefined : policies.findChange(name, key);
    if (cover?.kind !== "override") {
      yield override;
      continue;
    }
    const written = policies.inFile(name, key) as OverrideDefinition | null;
    const plan = changes.log.inForce({ kind: "plan", policy: name, key }, nowMs);
    const below = layered(
      written ? policy!.follow({ key, ...written }, { ids }) : undefined,
      plan && optionsOf(plan),
      undefined,
    );
    yield below && untilOf(below) > endOf(cover) ? { ...below, isCovered: true } : override;
  }
}

/** Writes a map in YAML, with a line for each item of a list. */
function writeBlock(map: object, indent: string): string {
  const lines = Object.entries(map).map(([name, value]) => {
    if (value === undefined) return "";
    const start = `${indent}${writeFlow(name)}:`;
    if (typeof value !== "object" || Object.keys(value).length === 0)
      return `${start} ${writeFlow(value)}\n`;
    if (!Array.isArray(value)) return `${start}\n${writeBlock(value, `${indent}  `)}`;
    return `${start}\n${value.map((item) => `${indent}  - ${writeFlow(item)}\n`).join("")}`;
  });
  return lines.join("");
}

/** Words, durations and rates that need no quotes. */
const PLAIN = /^(?!(true|false|null|yes|no|on|off)$)([a-z][\w-]*|\d+\/?\d*(ms|[smhd]))$/;

/** Writes one line of YAML. The package yaml takes ten seconds for 100,000 overrides, and 40 ms to load. */
function writeFlow(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(writeFlow).join(", ")}]`;
  if (typeof value === "string" && PLAIN.test(value)) return value;
  // YAML forbids some characters that JSON allows.
  if (typeof value !== "object")
    return JSON.stringify(value).replace(/[\x7f-\x9f\u2028\u2029\ufeff-\uffff]/g, escapeUnicode);
  const entries = Object.entries(value!).filter(([, field]) => field !== undefined);
  return `{ ${entries.map(([name, field]) => `${name}: ${writeFlow(field)}`).join(", ")} }`;
}

/** A long string, encoded piece by piece. */
class Pieces {
  readonly #done: Buffer[] = [];
  #text = "";

  add(text: string): void {
    this.#text += text;
    if (this.#text.length < 65_536) return;
    this.#done.push(Buffer.from(this.#text));
    this.#text = "";
  }

  join(): Buffer {
    return Buffer.concat([...this.#done, Buffer.from(this.#text)]);
  }
}
