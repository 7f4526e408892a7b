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

type Recommendation = Awaited<ReturnType<typeof evaluate>>;

/** @throws CommandError if the log or an option is wrong. */
export async function recommend(files: readonly string[], flags: RecommendFlags, context: Context) {
  const result = await evaluate(files, flags, context).catch((error: unknown) => {
    throw new CommandError(messageOf(error));
  });
  const json = `${printable(JSON.stringify(result))}\n`;
  context.stdout.write(flags.json ? json : writeLadder(result, flags));
  return EXIT.ok;
}

async function evaluate(files: readonly string[], flags: RecommendFlags, context: Context) {
  const { algorithm, window, policy } = flags;
  const windowMs = parseDuration("--window", window);
  validateName("--policy", policy);
  const { stderr } = context;
  const { log } = await openLog(files, flags, context);
  const { durationMs } = log;
  if (log.hasWholeSeconds && windowMs < 1_000)
    stderr.write(
      `warning: the log has whole seconds, so the limits for --window ${window} are guesses\n`,
    );
  if (durationMs < windowMs)
    stderr.write(
      `warning: the log is shorter than --window ${window}, so the limits are too low\n`,
    );
  const callers = await withProgress(stderr, (report) => findCallers(log, windowMs, report));
  const limitOf = (units: number) => {
    const options =
      algorithm === "token-bucket"
        ? { capacity: units, refill: `${units}/${window}` }
        : { limit: units, window };
    return { algorithm, ...options } as Limit;
  };
  const steps = flags.ladder ?? chooseSteps(callers);
  const ladder = await withProgress(stderr, (report) =>
    replayLadder(log, callers, { steps, limitOf, report }),
  );
  const chosen = ladder.findLast((rung) => 100 * rung.deniedCallers <= flags.deny * callers.size);
  return {
    requests: log.requests.length,
    callers: callers.size,
    durationMs,
    ladder,
    recommended: chosen?.units ?? null,
    command: chosen ? formatCommand(policy, chosen) : null,
    simulateCommand: chosen ? writeSimulateCommand(files, flags, chosen) : null,
  };
}

function writeSimulateCommand(files: readonly string[], flags: LogFields, { limit }: Rung): string {
  const inShell = (word: string) =>
    /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
  const fields = (["key", "cost", "time"] as const).map((name) =>
    flags[name] ? ` --${name} ${inShell(flags[name])}` : "",
  );
  return `tidegate simulate ${files.map(inShell).join(" ")} --limit "${writeLimit(limit)}"${fields.join("")}`;
}

function formatCommand(policy: string, { limit }: Rung): string {
  const options = `--shadow --limit "${writeLimit(limit)}" --reason "recommended from a log"`;
  return `tidegate policy set ${policy}-trial ${options}`;
}

function writeLadder(result: Recommendation, { algorithm, window, deny }: RecommendFlags): string {
  const { requests, callers, durationMs, ladder, recommended, command, simulateCommand } = result;
  const share = (part: number, all: number) =>
    `${formatPercent(part / all)} (${formatNumber(part)})`;
  const rows = [
    [`  per ${window}`, "callers denied", "requests denied", "hit first at this limit"],
    ...ladder.flatMap(({ units, deniedCallers, deniedRequests, hitFirst }) => {
      const [first = "", ...others] = hitFirst.slice(0, 3).map((caller) => {
        return `${quote(caller.key)}: ${formatNumber(caller.denied)} of ${formatNumber(caller.requests)}`;
      });
      const label = `${units === recommended ? ">" : " "} ${formatNumber(units)}`;
      return [
        [label, share(deniedCallers, callers), share(deniedRequests, requests), first],
        ...others.map((other) => ["", "", "", other]),
      ];
    }),
  ];
  const widths = [0, 1, 2].map((column) => Math.max(...rows.map((row) => row[column]!.length)));
  const lines = rows.map((row) => row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join("   "));
  const bound = `at most ${deny} % of the callers`;
  const advice =
    recommended === null
      ? `None of these limits denies ${bound}. Pass higher ones in --ladder, or raise --deny.`
      : `${formatNumber(recommended)} per ${window} is the lowest of these limits that denies ${bound}.\n` +
        `Look at its share of requests: busy callers may be your best customers.\n` +
        `To try it on live traffic, create a shadow policy and check it along with the current one:\n\n` +
        `  ${command}\n\nTo see who is denied, and when:\n\n  ${simulateCommand}`;
  const head =
    `${formatNumber(requests)} requests of ${formatNumber(callers)} callers ` +
    `in ${formatDuration(durationMs)}`;
  const table = lines.map((line) => line.trimEnd()).join("\n");
  return `${head}, against a ${algorithm} for each caller:\n\n${table}\n\n${advice}\n`;
}

/** Returns a limit as `--limit` takes it. */
function writeLimit({ algorithm, ...options }: Limit): string {
  return [algorithm, ...Object.entries(options).map((pair) => pair.join("="))].join(" ");
}
