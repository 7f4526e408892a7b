// Writes the policies in force as a configuration file, and the plans of many keys as a CSV `overridesFile`.
// A policy may have 100,000 overrides, so the writers are generators that yield after each, to let checks run.

import type { OverrideOptions } from "tidegate";
import { show } from "tidegate/internal/options";
import { defineOverride, joinCells, type LivePolicy, splitOverride } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { fitsCsv, writeCsvHeader, writeCsvRow } from "../../config/overrides-csv.ts";
import { writeBlock, writeFlow } from "../../config/write-yaml.ts";
import type { Control } from "../../node/changes/control.ts";
import {
  dropStaleLimits,
  type ExportedOverride,
  listLastingOverrides,
} from "./exported-overrides.ts";
import { Output } from "./output.ts";

/** If more keys of a policy have only a plan, they go into a file of their own. */
const MAX_PLANS_IN_YAML = 100;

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
    if (policy !== undefined) yield* appendPolicy(output, control, policy, nowMs);
  }
  return output.toBuffer();
}

export function* exportCsv(control: Control, name: string, nowMs: number): Steps<Buffer> {
  const output = new Output();
  const layout = {
    hasBillingDay: control.policies.byName.get(name)?.overrides.hasBillingDay === true,
  };
  output.add(writeCsvHeader(layout));
  for (const override of listLastingOverrides(control, name, nowMs)) {
    if (fitsCsv(override)) output.add(writeCsvRow(override, layout));
    yield;
  }
  return output.toBuffer();
}

/** Appends the definition of a policy, then notes as comments, then the overrides that do not go into a CSV file. */
function* appendPolicy(
  output: Output,
  control: Control,
  policy: LivePolicy,
  nowMs: number,
): Steps<void> {
  const { name } = policy;
  const source = control.policies.sources?.[name];

  // The overrides are listed twice, because the lines above them depend on their number.
  const csvRows = yield* countCsvRows(listLastingOverrides(control, name, nowMs));
  const usesCsv = csvRows > MAX_PLANS_IN_YAML || source?.overridesFile !== undefined;

  output.add(writeBlock({ [name]: policy.definition }, "  "));
  if (usesCsv) output.add(`    overridesFile: ${name}.overrides.csv\n`);

  for (const note of listNotes(control, name, source)) output.add(formatComment(note));

  const belongsInYaml = (override: OverrideOptions) => !usesCsv || !fitsCsv(override);
  yield* appendOverrides(output, policy, listLastingOverrides(control, name, nowMs), belongsInYaml);
  yield;
}

type PolicySource = {
  readonly overridesFile?: string | undefined;
  readonly isImported?: boolean | undefined;
};

/** Lists what the reader of the export must know about a policy. */
function* listNotes(
  { policies }: Control,
  name: string,
  source: PolicySource | undefined,
): Generator<string> {
  const { overridesFile, isImported } = source ?? {};
  const isFromCode = policies.publishedPolicyOf(name) !== undefined;

  if (overridesFile !== undefined) {
    yield `If another program writes ${show(overridesFile)}, keep that name instead.`;
  }
  if (isFromCode) yield "From the code of an application, which reads no file. Keep its changes.";
  if (isImported) yield "Changed at run time. It replaces the policy of envoy.files or envoy.xds.";
}

function* countCsvRows(overrides: Iterable<ExportedOverride>): Steps<number> {
  let count = 0;
  for (const override of overrides) {
    if (fitsCsv(override)) count += 1;
    yield;
  }
  return count;
}

function* appendOverrides(
  output: Output,
  policy: LivePolicy,
  overrides: Iterable<ExportedOverride>,
  belongsInYaml: (override: OverrideOptions) => boolean,
): Steps<void> {
  let hasHeading = false;
  for (const override of overrides) {
    yield;
    for (const { value, change } of joinCells(override.leftOut ?? [])) {
      const entry = writeFlow({ key: override.key, ...value });
      output.add(formatComment(`Left out, so keep change #${change.revision}: ${entry}`));
    }
    const isEmpty = splitOverride(defineOverride(override)).length === 0;
    if (isEmpty || !belongsInYaml(override)) continue;

    const { exported, hadStaleLimits } = dropStaleLimits(policy, override);
    if (hadStaleLimits) {
      output.add(
        formatComment(`Left out: the limits that replace nothing in ${formatOverride(override)}`),
      );
    }
    if (exported === undefined) continue;

    if (!hasHeading) output.add("    overrides:\n");
    hasHeading = true;
    output.add(`      - ${formatOverride(exported)}\n`);
  }
}

function formatComment(text: string): string {
  return `    # ${text}\n`;
}

function formatOverride(override: OverrideOptions): string {
  return writeFlow({ key: override.key, ...defineOverride(override) });
}
