// `tidegate recommend LOG`: lists the callers that several limits would deny, and prints a command to try one.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import type { Limit } from "tidegate";
import { messageOf, parseDuration, show, validateName } from "tidegate/internal/options";
import { type LogFields, loadLog, remarksOn } from "tidegate-simulator";
import { printable, sayDuration, sayNumber, sayPercent } from "../../base/words.ts";
import { quote } from "../admin/admin-report.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { callersOf, type Rung, replayLadder, stepsOf } from "./ladder.ts";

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
export async function recommend(file: string, flags: RecommendFlags, context: Context) {
  const result = await evaluate(file, flags, context).catch((error: unknown) => {
    throw new CommandError(messageOf(error));
  });
  const json = `${printable(JSON.stringify(result))}\n`;
  context.stdout.write(flags.json ? json : writeLadder(result, flags));
  return EXIT.ok;
}

async function evaluate(file: string, flags: RecommendFlags, { directory, stderr }: Context) {
  const { algorithm, window, policy } = flags;
  const windowMs = parseDuration("--window", window);
  validateName("--policy", policy);
  const log = loadLog(() => readFileSync(resolve(directory, file)), flags);
  if ("wrong" in log) throw new Error(`the log ${show(file)} ${printable(log.wrong)}`);
  const durationMs = log.requests.at(-1)!.atMs;
  for (const remark of remarksOn(log, show(file))) stderr.write(`warning: ${printable(remark)}\n`);
  if (durationMs < windowMs)
    stderr.write(
      `warning: the log is shorter than --window ${window}, so the limits are too low\n`,
    );
  if (flags.cost !== undefined && log.requests.every(({ cost }) => cost === 1))
    stderr.write(
      `warning: every request in ${show(file)} costs 1; check the field ${show(flags.cost)}\n`,
    );
  const byRequest = callersOf(log, windowMs);
  const callers = new Set(byRequest);
  const ladder = await replayLadder(log, byRequest, flags.ladder ?? stepsOf(callers), (units) => {
    const options =
      algorithm === "token-bucket"
        ? { capacity: units, refill: `${units}/${window}` }
        : { limit: units, window };
    return { algorithm, ...options } as Limit;
  });
  const chosen = ladder.findLast((rung) => 100 * rung.deniedCallers <= flags.deny * callers.size);
  return {
    requests: log.requests.length,
    callers: callers.size,
    durationMs,
    ladder,
    recommended: chosen?.units ?? null,
    command: chosen ? commandOf(policy, chosen) : null,
  };
}

function commandOf(policy: string, { limit }: Rung): string {
  const options = `--shadow --limit "${writeLimit(limit)}" --reason "recommended from a log"`;
  return `tidegate policy set ${policy}-trial ${options}`;
}

function writeLadder(result: Recommendation, { algorithm, window, deny }: RecommendFlags): string {
  const { requests, callers, durationMs, ladder, recommended, command } = result;
  const share = (part: number, all: number) => `${sayPercent(part / all)} (${sayNumber(part)})`;
  const rows = [
    [`  per ${window}`, "callers denied", "requests denied", "hit first at this limit"],
    ...ladder.flatMap(({ units, deniedCallers, deniedRequests, hitFirst }) => {
      const [first = "", ...others] = hitFirst.slice(0, 3).map((caller) => {
        return `${quote(caller.key)}: ${sayNumber(caller.denied)} of ${sayNumber(caller.requests)}`;
      });
      const label = `${units === recommended ? ">" : " "} ${sayNumber(units)}`;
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
      : `${sayNumber(recommended)} per ${window} is the lowest of these limits that denies ${bound}.\n` +
        `Look at its share of requests: busy callers may be your best customers.\n` +
        `To try it on live traffic, create a shadow policy and check it along with the current one:\n\n  ${command}`;
  const head = `${sayNumber(requests)} requests of ${sayNumber(callers)} callers in ${sayDuration(durationMs)}`;
  const table = lines.map((line) => line.trimEnd()).join("\n");
  return `${head}, against a ${algorithm} for each caller:\n\n${table}\n\n${advice}\n`;
}

/** Returns a limit as `--limit` takes it. */
function writeLimit({ algorithm, ...options }: Limit): string {
  return [algorithm, ...Object.entries(options).map((pair) => pair.join("="))].join(" ");
}
