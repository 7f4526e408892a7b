// `tidegate config diff FILE`: shows what would change in the policies of a running service if it loaded a file.

import type { PolicyOptions } from "tidegate";
import { type FilePolicy, indexPolicy } from "tidegate-control";
import { inSlices, type Steps, systemTimers, toMs } from "tidegate-control/base";
import { printable } from "../../base/words.ts";
import type { Configuration } from "../../configuration.ts";
import { createPolicyRules } from "../../frontends/frontends.ts";
import {
  compareFiles,
  describeDifference,
  type PolicyDifference,
  type RunTimeState,
  type Versions,
} from "../../node/changes/compare-files.ts";
import { warnOfPolicy } from "../../node/changes/fresh-counts.ts";
import type { WrittenPolicies, WrittenPolicy } from "../../node/reports/written-policies.ts";
import { AdminClient, type AdminOptions } from "../admin/admin-client.ts";
import { type Context, EXIT } from "../context.ts";
import { failWithProblems, reportWarnings } from "../report-problems.ts";
import { loadForCommand } from "../serve/load-aside.ts";
import { type TableRow, writeTable } from "../table.ts";

interface NamedDifference extends PolicyDifference {
  readonly name: string;
  readonly warnings: readonly string[];
}

export async function diffConfig(
  file: string,
  options: AdminOptions,
  context: Context,
): Promise<number> {
  const { environment, directory, stdout, stderr } = context;
  // As in a reload, the file must leave room for the policies of the service.
  const loaded = await loadForCommand({ file, environment, directory, heldBytes: 0 });
  if ("problems" in loaded) failWithProblems(loaded, context);
  reportWarnings(loaded.warnings, stderr);

  const running = await new AdminClient(options, context).get<WrittenPolicies>("/file");
  const policies = await inSlices(compareAll(running, loaded.configuration), systemTimers);

  const json = () => `${printable(JSON.stringify({ policies }))}\n`;
  stdout.write(options.json ? json() : writeDifferences(policies, { file, url: options.url }));
  return policies.length === 0 ? EXIT.ok : EXIT.failed;
}

function* compareAll(running: WrittenPolicies, next: Configuration): Steps<NamedDifference[]> {
  const runningByName = new Map(running.policies.map((policy) => [policy.name, policy]));
  const nextByName = new Map(Object.entries(next.policies));
  // The service shows credentials only as hashes, so those of the file are hashed too.
  const { hashers } = createPolicyRules(next);

  const differences: NamedDifference[] = [];
  for (const name of new Set([...nextByName.keys(), ...runningByName.keys()])) {
    const current = runningByName.get(name);
    const options = nextByName.get(name);
    const isFromXds = current?.isImported && options === undefined && next.envoy?.xds !== undefined;
    if (isFromXds) continue;

    const versions = {
      before: yield* indexRunning(current),
      after: options && (yield* indexPolicy(name, options, hashers?.get(name))),
    };
    const runTime: RunTimeState = {
      edit: current?.edit ?? null,
      plans: new Map(current?.assignedPlans.map(({ key, plan }) => [key, plan])),
    };
    const difference = yield* compareFiles(versions, runTime, toMs(running.at));
    if (difference === undefined) continue;

    const warnings = difference.definition.length > 0 ? listWarnings(name, versions, runTime) : [];
    differences.push({ name, ...difference, warnings });
  }
  return differences;
}

function* indexRunning(policy: WrittenPolicy | undefined): Steps<FilePolicy | undefined> {
  if (!policy?.definition) return undefined;
  const { name, definition, overrides } = policy;
  return yield* indexPolicy(name, { ...definition, overrides } as PolicyOptions);
}

function listWarnings(name: string, { before, after }: Versions, { edit }: RunTimeState): string[] {
  const warnings: string[] = [];
  const aboutCounts = before && after && warnOfPolicy(name, before.definition, after.definition);
  if (aboutCounts) warnings.push(aboutCounts);
  if (edit !== null) {
    warnings.push(
      `A change made at run time wins over the file, until \`tidegate policy revert ${name}\`.`,
    );
  }
  return warnings;
}

function writeDifferences(
  policies: readonly NamedDifference[],
  { file, url }: { file: string; url: string },
): string {
  if (policies.length === 0) return `${file} has the same policies as the file of ${url}.\n`;

  const rows = policies.map((policy): TableRow => {
    return [policy.name, [...describeDifference(policy), ...policy.warnings]];
  });
  return `${file} would change these policies of ${url}:\n\n${writeTable(rows)}`;
}
