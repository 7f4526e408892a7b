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
import { CSV_HEADER, fitsCsv, writeCsvRows } from "../../config/overrides-csv.ts";
import { writeBlock, writeFlow } from "../../config/write-yaml.ts";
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

  // The overrides are listed twice, because the lines above them depend on their numbers.
  const { csvRows, covered } = yield* countOverrides(listLastingOverrides(control, name, nowMs));
  const usesCsv = csvRows > MAX_PLANS_IN_YAML || overridesFile !== undefined;

  output.add(writeBlock({ [name]: policy.definition }, "  "));
  if (usesCsv) output.add(`    overridesFile: ${name}.overrides.csv\n`);

  const comment = (text: string) => output.add(writeComment(text));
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

  const belongsInYaml = (override: OverrideOptions) => !usesCsv || !fitsCsv(override);
  yield* writeOverrides(output, policy, listLastingOverrides(control, name, nowMs), belongsInYaml);
  yield;
}

function* countOverrides(
  overrides: Iterable<ExportedOverride>,
): Steps<{ csvRows: number; covered: number }> {
  const counts = { csvRows: 0, covered: 0 };
  for (const override of overrides) {
    if (fitsCsv(override)) counts.csvRows += 1;
    if (override.isCovered) counts.covered += 1;
    yield;
  }
  return counts;
}

function* writeOverrides(
  output: Output,
  policy: LivePolicy,
  overrides: Iterable<OverrideOptions>,
  belongsInYaml: (override: OverrideOptions) => boolean,
): Steps<void> {
  let hasHeading = false;
  for (const override of overrides) {
    yield;
    if (!belongsInYaml(override)) continue;

    const { exported, hadStaleLimits } = dropStaleLimits(policy, override);
    if (hadStaleLimits) {
      output.add(
        writeComment(`Left out: the limits that replace nothing in ${writeOverride(override)}`),
      );
    }
    if (exported === undefined) continue;

    if (!hasHeading) output.add("    overrides:\n");
    hasHeading = true;
    output.add(`      - ${writeOverride(exported)}\n`);
  }
}

function writeComment(text: string): string {
  return `    # ${text}\n`;
}

function writeOverride(override: OverrideOptions): string {
  return writeFlow({ key: override.key, ...defineOverride(override) });
}

/**
 * Leaves out unnamed limits that no longer match a limit of the policy. A file would reject them, or apply them to its
 * single limit. `exported` is undefined if nothing is left of the override.
 */
function dropStaleLimits(
  policy: LivePolicy,
  override: OverrideOptions,
): { exported: OverrideOptions | undefined; hadStaleLimits: boolean } {
  const unchanged = { exported: override, hadStaleLimits: false };
  if (override.limits === undefined || override.only) return unchanged;

  const kept = override.limits.filter((limit) => {
    const matchesPolicy = policy.describeUnknown({ ...override, limits: [limit] }).length === 0;
    // An unnamed limit has been given the id of the limit that it replaces, and such an id has a "/".
    const hasChosenName = limit.name !== undefined && !limit.name.includes("/");
    return (
      matchesPolicy || hasChosenName || limit.name === readLimitId({ ...limit, name: undefined })
    );
  });
  if (kept.length === override.limits.length) return unchanged;

  const limits = kept.length > 0 ? kept : undefined;
  const isEmpty = limits === undefined && override.plan === undefined;
  const exported = isEmpty ? undefined : ({ ...override, limits } as OverrideOptions);
  return { exported, hadStaleLimits: true };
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
    const fromFile = fileEntry ? policy.adaptOverride({ key, ...fileEntry }, { ids }) : undefined;
    const below = layered(fromFile, planChange ? optionsOf(planChange) : undefined, undefined);

    const lastsLonger = below !== undefined && untilOf(below) > endOf(temporary);
    yield lastsLonger ? { ...below, isCovered: true } : override;
  }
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
