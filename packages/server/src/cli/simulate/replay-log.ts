// `tidegate simulate LOG --limit LIMIT`: replays an access log, and reports who would be denied.

import { basename } from "node:path";
import type { CoordinationName, PolicyOptions } from "tidegate";
import { compilePolicy, unknownName } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { type LogFields, simulateLog } from "tidegate-simulator";
import { parseLimit } from "../admin/limit-option.ts";
import { CommandError, type Context } from "../context.ts";
import { nameLog, openLog } from "../open-log.ts";
import { withProgress } from "../progress.ts";
import { failWithProblems } from "../report-problems.ts";

export interface LogFlags extends LogFields {
  readonly limit?: readonly string[];
  readonly policy?: string;
  readonly config?: string;
  readonly nodes?: number;
  readonly coordination?: readonly CoordinationName[];
  readonly sticky?: boolean;
  readonly seed?: number;
  readonly json?: boolean;
}

/**
 * Prints a description of the log, and replays it.
 * @throws CommandError if the log or an option is wrong.
 */
export async function replayLog(files: readonly string[], flags: LogFlags, context: Context) {
  if (flags.nodes === undefined) {
    if (flags.sticky) throw new CommandError("--sticky needs --nodes");
    if (flags.coordination) throw new CommandError("--coordination needs --nodes");
  }

  const policy = flags.limit ? parseLimits(flags.limit) : await findPolicy(flags, context);
  const { log, warnings } = await openLog(files, flags, context);

  // With --json, standard output must have nothing but the report.
  const output = flags.json ? context.stderr : context.stdout;
  const report = await withProgress(context.stderr, (onProgress) =>
    simulateLog(log, {
      ...flags,
      name: basename(nameLog(files)),
      policy,
      coordinations: flags.coordination,
      onStart: (lines) => output.write(`\n${lines.map((line) => `  ${line}\n`).join("")}`),
      onProgress,
    }),
  );
  return { report, warnings };
}

function parseLimits(texts: readonly string[]): PolicyOptions {
  try {
    const policy = { limits: texts.map(parseLimit) };
    // Compiling validates the limits before the log is read.
    compilePolicy("log", policy, { coordination: "local", region: "" });
    return policy;
  } catch (error) {
    // The error starts with the path of a policy that the user never wrote.
    const reason = messageOf(error).replace(/^policies\.log\.(limits\[\d+\]\.)?/, "");
    throw new CommandError(`--limit: ${reason}`);
  }
}

async function findPolicy(
  { policy = "", config }: LogFlags,
  context: Context,
): Promise<PolicyOptions> {
  const { loadConfiguration } = await import("../../configuration.ts");
  const loaded = await loadConfiguration({ ...context, file: config });
  if ("problems" in loaded) failWithProblems(loaded, context);
  if (!loaded.file) {
    throw new CommandError(
      "there is no tidegate.yaml",
      "Name a file in --config, or pass --limit.",
    );
  }

  const policies = new Map(Object.entries(loaded.configuration.policies));
  const found = policies.get(policy);
  if (found !== undefined) return found;
  throw new CommandError(unknownName("policy", policy, loaded.file, [...policies.keys()]));
}
