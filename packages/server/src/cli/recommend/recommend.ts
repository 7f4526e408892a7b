// `tidegate recommend LOG`: lists the callers that several limits would deny, and prints a command to try one.

import type { Limit } from "tidegate";
import { parseDuration, validateName } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { LogFields } from "tidegate-simulator";
import { formatDuration, formatNumber, formatPercent, printable } from "../../base/words.ts";
import { quote } from "../admin/admin-report.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { openLog } from "../open-log.ts";
import { withProgress } from "../progress.ts";
import { chooseSteps, findCallers, type Rung, replayLadder } from "./ladder.ts";

interface RecommendFlags extends LogFields {
  readonly window: string;
  readonly algorithm: string;
  readonly ladder?: readonly number[];
  /** Percentage of the callers. */
  readonly deny: number;
  readonly policy: string;
  readonly json?: boolean;
}

const CALLERS_PER_RUNG = 3;

type Recommendation = Awaited<ReturnType<typeof evaluate>>;

/** @throws CommandError if the log or an option is wrong. */
export async function recommend(files: readonly string[], flags: RecommendFlags, context: Context) {
  const result = await evaluate(files, flags, context).catch((error: unknown) => {
    throw new CommandError(messageOf(error));
  });
  const json = `${printable(JSON.stringify(result))}\n`;
  context.stdout.write(flags.json ? json : writeRecommendation(result, flags));
  return EXIT.ok;
}

async function evaluate(files: readonly string[], flags: RecommendFlags, context: Context) {
  const { window, policy } = flags;
  const { stderr } = context;
  const windowMs = parseDuration("--window", window);
  validateName("--policy", policy);

  const { log } = await openLog(files, flags, context);
  const { durationMs } = log;
  if (log.hasWholeSeconds && windowMs < 1_000) {
    stderr.write(
      `warning: the log has whole seconds, so the limits for --window ${window} are guesses\n`,
    );
  }
  if (durationMs < windowMs) {
    stderr.write(
      `warning: the log is shorter than --window ${window}, so the limits are too low\n`,
    );
  }

  const callers = await withProgress(stderr, (report) => findCallers(log, windowMs, report));
  const steps = flags.ladder ?? chooseSteps(callers);
  const limitOf = (units: number) => createLimit(units, flags);
  const ladder = await withProgress(stderr, (report) =>
    replayLadder(log, callers, { steps, limitOf, report }),
  );

  // The ladder descends, so the last acceptable rung is the lowest.
  const chosen = ladder.findLast((rung) => 100 * rung.deniedCallers <= flags.deny * callers.size);
  return {
    requests: log.requests.length,
    callers: callers.size,
    durationMs,
    ladder,
    recommended: chosen?.units ?? null,
    command: chosen ? writeTrialCommand(policy, chosen) : null,
    simulateCommand: chosen ? writeSimulateCommand(files, flags, chosen) : null,
  };
}

function createLimit(units: number, { algorithm, window }: RecommendFlags): Limit {
  const options =
    algorithm === "token-bucket"
      ? { capacity: units, refill: `${units}/${window}` }
      : { limit: units, window };
  return { algorithm, ...options } as Limit;
}

function writeSimulateCommand(files: readonly string[], flags: LogFields, { limit }: Rung): string {
  const words = [
    "tidegate simulate",
    ...files.map(quoteForShell),
    `--limit "${writeLimit(limit)}"`,
  ];
  for (const name of ["key", "cost", "time"] as const) {
    if (flags[name]) words.push(`--${name}`, quoteForShell(flags[name]));
  }
  return words.join(" ");
}

function quoteForShell(word: string): string {
  return /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

function writeTrialCommand(policy: string, { limit }: Rung): string {
  const options = `--shadow --limit "${writeLimit(limit)}" --reason "recommended from a log"`;
  return `tidegate policy set ${policy}-trial ${options}`;
}

function writeRecommendation(result: Recommendation, flags: RecommendFlags): string {
  const { requests, callers, durationMs, ladder } = result;
  const traffic = `${formatNumber(requests)} requests of ${formatNumber(callers)} callers`;
  const heading = `${traffic} in ${formatDuration(durationMs)}, against a ${flags.algorithm} for each caller:`;

  const table = alignColumns([
    [`  per ${flags.window}`, "callers denied", "requests denied", "hit first at this limit"],
    ...ladder.flatMap((rung) => toRows(rung, result)),
  ]);
  return `${heading}\n\n${table}\n\n${writeAdvice(result, flags)}\n`;
}

/** Returns the row of a rung, and one more for each further caller that it lists. */
function toRows(rung: Rung, { callers, requests, recommended }: Recommendation): string[][] {
  const [firstCaller = "", ...otherCallers] = rung.hitFirst
    .slice(0, CALLERS_PER_RUNG)
    .map(
      (caller) =>
        `${quote(caller.key)}: ${formatNumber(caller.denied)} of ${formatNumber(caller.requests)}`,
    );
  const marker = rung.units === recommended ? ">" : " ";

  return [
    [
      `${marker} ${formatNumber(rung.units)}`,
      formatShare(rung.deniedCallers, callers),
      formatShare(rung.deniedRequests, requests),
      firstCaller,
    ],
    ...otherCallers.map((caller) => ["", "", "", caller]),
  ];
}

function formatShare(denied: number, total: number): string {
  return `${formatPercent(denied / total)} (${formatNumber(denied)})`;
}

function alignColumns(rows: readonly string[][]): string {
  const widthOf = (column: number) => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const lines = rows.map((row) =>
    row.map((cell, column) => cell.padEnd(widthOf(column))).join("   "),
  );
  return lines.map((line) => line.trimEnd()).join("\n");
}

function writeAdvice(result: Recommendation, { window, deny }: RecommendFlags): string {
  const { recommended, command, simulateCommand } = result;
  const bound = `at most ${deny} % of the callers`;
  if (recommended === null) {
    return `None of these limits denies ${bound}. Pass higher ones in --ladder, or raise --deny.`;
  }

  return `${formatNumber(recommended)} per ${window} is the lowest of these limits that denies ${bound}.
Look at its share of requests: busy callers may be your best customers.
To try it on live traffic, create a shadow policy and check it along with the current one:

  ${command}

To see who is denied, and when:

  ${simulateCommand}`;
}

/** Returns a limit as `--limit` takes it. */
function writeLimit({ algorithm, ...options }: Limit): string {
  return [algorithm, ...Object.entries(options).map((pair) => pair.join("="))].join(" ");
}
