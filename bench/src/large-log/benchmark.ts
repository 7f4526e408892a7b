// The processor time and the peak memory of a replay of a day's access log.

import { execFileSync } from "node:child_process";
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Benchmark } from "../benchmark.ts";
import type { Measurement } from "../report/section.ts";
import { verifyTotals } from "../verify.ts";

const PROGRAM = join(import.meta.dirname, "../../../packages/server/bin/tidegate.js");
const PLAIN = "a plain loop";
const CONTENDERS = {
  [PLAIN]: [join(import.meta.dirname, "plain-loop.ts")],
  "tidegate simulate": [PROGRAM, "simulate", "--limit", "token-bucket capacity=30 refill=30/m"],
  "tidegate recommend": [PROGRAM, "recommend"],
};
const PRINT_USAGE =
  "data:text/javascript,process.on('exit', () => console.log(JSON.stringify(process.resourceUsage())))";
const BATCH_LINES = 10_000;
/** The number of denied requests in the output. `recommend` has it in the row of its table that starts with ">". */
const DENIED = /Denied: ([\d,]+)|^> .*?\).*?\(([\d,]+)\)/m;

function formatLine(index: number): string {
  const [, day, month, year, time] = new Date(Date.UTC(2026, 0) + index * 28.8)
    .toUTCString()
    .split(" ");
  const caller = Math.floor(200_000 ** Math.random());
  return (
    `10.${caller >> 16}.${(caller >> 8) & 255}.${caller & 255} - - [${day}/${month}/${year}:${time} +0000] ` +
    `"GET /api/items/${index % 977} HTTP/1.1" 200 512 "-" "Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0"\n`
  );
}

function appendBatch(path: string, from: number): void {
  appendFileSync(
    path,
    Array.from({ length: BATCH_LINES }, (_, index) => formatLine(from + index)).join(""),
  );
}

/** Replays a log of `lines` lines. Throws unless the contender allows some of the requests, and denies some. */
function measure(contender: string, args: readonly string[], lines: number): Measurement {
  const options = ["--conditions=@tidegate/source", "--import", PRINT_USAGE];
  const output = execFileSync(process.execPath, [...options, ...args], { encoding: "utf8" });
  const [, total, inTable] = DENIED.exec(output) ?? [];
  const denied = Number((total ?? inTable)?.replaceAll(",", ""));
  verifyTotals(contender, { requests: lines, denied });

  const { userCPUTime, systemCPUTime, maxRSS } = JSON.parse(output.trim().split("\n").at(-1)!);
  return {
    contender,
    unit: "ms",
    values: [(userCPUTime + systemCPUTime) / 1_000],
    columns: [{ title: "peak memory", unit: "bytes", value: 1_024 * maxRSS }],
  };
}

export const largeLogBenchmark: Benchmark = {
  name: "large-log",
  page: "large-log.md",
  async run({ quick }) {
    const lines = quick ? 300_000 : 3_000_000;
    const directory = mkdtempSync(join(tmpdir(), "tidegate-log-"));
    const path = join(directory, "access.log");
    try {
      appendBatch(path, 0);
      // The first batch serves as the trial.
      for (const [name, args] of Object.entries(CONTENDERS))
        measure(name, [...args, path], BATCH_LINES);

      for (let from = BATCH_LINES; from < lines; from += BATCH_LINES) appendBatch(path, from);
      return [
        {
          title: `${lines.toLocaleString("en")} lines of nginx`,
          how: "One process for each row. Of up to 200,000 callers, a few send most requests.",
          valuesTitle: "processor time",
          measurements: Object.entries(CONTENDERS).map(([name, args]) =>
            measure(name, [...args, path], lines),
          ),
          comparator: PLAIN,
        },
      ];
    } finally {
      rmSync(directory, { recursive: true });
    }
  },
};
