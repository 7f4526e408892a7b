// Writes the policies in force as a configuration file, and the plans of many keys as a CSV `overridesFile`.
// A policy may have 100,000 overrides, so the writers are generators that yield after each, to let checks run.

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
const CHUNK_LENGTH = 65_536;

/** `isCovered` is set if a temporary block or limit replaces this override at the moment. */
type ExportedOverride = OverrideOptions & { readonly isCovered?: true };

export function* exportYaml(
  control: Control,
  names: readonly string[],
  nowMs: number,
): Steps<Buffer> {
  const { policies } = control;
  const output = new Output();
  output.add(
    `# The policies of revision ${policies.revision}. ` +
      "Settings such as store and access are not included.\n" +
      "# Grants are left out. They stay in force in the log of changes.\n",
  );

  // A copy in the file would replace an imported policy, and hide all later edits of its source.
  const exported = names.filter(
    (name) => !policies.sources?.[name]?.isImported || policies.byName.get(name)?.change,
  );
  if (exported.length < names.length) {
    output.add(
      `# Left out: ${names.length - exported.length} policies of envoy.files or envoy.xds. ` +
        "Do not remove their blocks and overrides that were set at run time.\n",
    );
  }

  output.add(exported.length === 0 ? "\npolicies: {}\n" : "\npolicies:\n");
  for (const name of exported) {
    // A policy may be removed while the export pauses.
    const policy = policies.byName.get(name);
    if (policy !== undefined) yield* writePolicy(output, control, policy, nowMs);
  }
  return output.toBuffer();
}

export function* exportCsv(control: Control, name: string, nowMs: number): Steps<Buffer> {
  const output = new Output();
  output.add(CSV_HEADER);
  for (const override of listLastingOverrides(control, name, nowMs)) {
    if (fitsCsv(override)) output.add(writeCsvRows([override]));
    yield;
  }
  return output.toBuffer();
}

function* writePolicy(
  output: Output,
  control: Control,
  policy: LivePolicy,
  nowMs: number,
): Steps<void> {
  const { name } = policy;
  const { isImported, overridesFile } = control.policies.sources?.[name] ?? {};
  const comment = (text: string) => output.add(`    # ${text}\n`);

  let csvRows = 0;
  let covered = 0;
  for (const override of listLastingOverrides(control, name, nowMs)) {
    if (fitsCsv(override)) csvRows += 1;
    if (override.isCovered) covered += 1;
    yield;
  }
  const usesCsv = csvRows > MAX_PLANS_IN_YAML || overridesFile !== undefined;

  output.add(writeBlock({ [name]: policy.definition }, "  "));
  if (usesCsv) output.add(`    overridesFile: ${name}.overrides.csv\n`);

  if (overridesFile !== undefined) {
    comment(`If another program writes ${writeFlow(overridesFile)}, keep that name instead.`);
  }
  if (control.policies.codeOf(name)) {
    comment("From the code of an application, which reads no file. Keep its changes.");
  }
  if (isImported) {
    comment("Changed at run time. It replaces the policy of envoy.files or envoy.xds.");
  }
  if (covered > 0) {
    comment(`Left out: ${covered} blocks or limits that temporarily replace a key's override.`);
  }

  let hasHeading = false;
  for (const override of listLastingOverrides(control, name, nowMs)) {
    yield;
    if (usesCsv && fitsCsv(override)) continue;

    const limits = dropStaleLimits(policy, override);
    if (limits !== override.limits) {
      comment(`Left out: the limits that replace nothing in ${writeOverride(override)}`);
      if (limits === undefined && override.plan === undefined) continue;
    }

    if (!hasHeading) output.add("    overrides:\n");
    hasHeading = true;
    output.add(`      - ${writeOverride({ ...override, limits } as OverrideOptions)}\n`);
  }
  yield;
}

function writeOverride(override: OverrideOptions): string {
  return writeFlow({ key: override.key, ...defineOverride(override) });
}

/**
 * Leaves out unnamed limits that no longer match a limit of the policy. A file would reject them, or apply them to its
 * single limit. Returns `override.limits` itself if all stay, and undefined if none does.
 */
function dropStaleLimits(policy: LivePolicy, override: OverrideOptions): OverrideOptions["limits"] {
  const { limits, only } = override;
  if (limits === undefined || only) return limits;

  const kept = limits.filter((limit) => {
    const matchesPolicy = policy.lacks({ ...override, limits: [limit] }).length === 0;
    // An unnamed limit has been given the id of the limit that it replaces, and such an id has a "/".
    const hasChosenName = limit.name !== undefined && !limit.name.includes("/");
    return (
      matchesPolicy || hasChosenName || limit.name === readLimitId({ ...limit, name: undefined })
    );
  });
  if (kept.length === limits.length) return limits;
  return kept.length > 0 ? kept : undefined;
}

/**
 * Lists the overrides in force. If a temporary change covers one that lasts longer, it lists that one instead, since
 * the file must be right after the change has ended. The change itself stays in the log.
 */
function* listLastingOverrides(
  { policies, changes }: Control,
  name: string,
  nowMs: number,
): Generator<ExportedOverride> {
  const policy = policies.byName.get(name);
  if (policy === undefined) return;
  const filePolicy = policies.inFile(name, undefined) as PolicyDefinition | null;
  const ids = filePolicy ? readPolicyIds(filePolicy) : undefined;

  for (const override of overridesAt(policy, nowMs)) {
    const { key } = override;
    const temporary = override.until === undefined ? undefined : policies.findChange(name, key);
    if (temporary?.kind !== "override") {
      yield override;
      continue;
    }

    // Rebuild the key's override from the file and its plan, without the temporary change.
    const fileEntry = policies.inFile(name, key) as OverrideDefinition | null;
    const planChange = changes.log.inForce({ kind: "plan", policy: name, key }, nowMs);
    const fromFile = fileEntry ? policy.follow({ key, ...fileEntry }, { ids }) : undefined;
    const below = layered(fromFile, planChange ? optionsOf(planChange) : undefined, undefined);

    const lastsLonger = below !== undefined && untilOf(below) > endOf(temporary);
    yield lastsLonger ? { ...below, isCovered: true } : override;
  }
}

/** Writes a map in YAML, with a line for each item of a list. */
function writeBlock(map: object, indent: string): string {
  const lines = Object.entries(map).map(([name, value]) => {
    if (value === undefined) return "";
    const start = `${indent}${writeFlow(name)}:`;
    if (typeof value !== "object" || Object.keys(value).length === 0) {
      return `${start} ${writeFlow(value)}\n`;
    }
    if (!Array.isArray(value)) return `${start}\n${writeBlock(value, `${indent}  `)}`;
    return `${start}\n${value.map((item) => `${indent}  - ${writeFlow(item)}\n`).join("")}`;
  });
  return lines.join("");
}

/** Words, durations and rates that need no quotes. */
const PLAIN = /^(?!(true|false|null|yes|no|on|off)$)([a-z][\w-]*|\d+\/?\d*(ms|[smhd]))$/;
/** Characters that JSON allows in a string, and YAML does not. */
const ONLY_IN_JSON = /[\x7f-\x9f\u2028\u2029\ufeff-\uffff]/g;

/** Writes one line of YAML. The package yaml takes ten seconds for 100,000 overrides, and 40 ms to load. */
function writeFlow(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(writeFlow).join(", ")}]`;
  if (typeof value === "string" && PLAIN.test(value)) return value;
  if (typeof value !== "object") return JSON.stringify(value).replace(ONLY_IN_JSON, escapeUnicode);

  const entries = Object.entries(value!).filter(([, field]) => field !== undefined);
  return `{ ${entries.map(([name, field]) => `${name}: ${writeFlow(field)}`).join(", ")} }`;
}

/** Collects a long text. It is encoded in chunks, so that no single step takes long. */
class Output {
  readonly #chunks: Buffer[] = [];
  #text = "";

  add(text: string): void {
    this.#text += text;
    if (this.#text.length < CHUNK_LENGTH) return;
    this.#chunks.push(Buffer.from(this.#text));
    this.#text = "";
  }

  toBuffer(): Buffer {
    return Buffer.concat([...this.#chunks, Buffer.from(this.#text)]);
  }
}
