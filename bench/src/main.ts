// `npm run bench`: runs the benchmarks and prints their tables.
// Each benchmark also writes its tables to its place in docs/, unless the run is quick. `against PATH` compares with
// another checkout: alone it only prints, after `all` it writes too.

import { readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { createAgainstBenchmark } from "./against/benchmark.ts";
import { algorithmsBenchmark } from "./algorithms/benchmark.ts";
import type { Benchmark, Effort } from "./benchmark.ts";
import { centralBenchmark } from "./central/benchmark.ts";
import { changesBenchmark } from "./changes/benchmark.ts";
import { exactnessBenchmark } from "./exactness/benchmark.ts";
import { gossipBenchmark } from "./gossip/benchmark.ts";
import { hybridBenchmark } from "./hybrid/benchmark.ts";
import { rareKeysBenchmark } from "./hybrid/rare-keys.ts";
import { memoryBenchmark } from "./memory/benchmark.ts";
import { middlewareBenchmark } from "./middleware/benchmark.ts";
import { quotaBenchmark } from "./quota/benchmark.ts";
import { quotaRestartBenchmark } from "./quota/rolling-restart.ts";
import { describeMachine } from "./report/machine.ts";
import { measurementsTable, sectionToMarkdown } from "./report/markdown.ts";
import { replaceTables } from "./report/page.ts";
import { judge } from "./report/section.ts";
import { wrapProse } from "./report/wrap.ts";
import { respBenchmark } from "./resp/benchmark.ts";
import { serviceBenchmark } from "./service/benchmark.ts";
import { startBenchmark } from "./start/benchmark.ts";

const BENCHMARKS: readonly Benchmark[] = [
  memoryBenchmark,
  middlewareBenchmark,
  algorithmsBenchmark,
  centralBenchmark,
  hybridBenchmark,
  rareKeysBenchmark,
  gossipBenchmark,
  quotaBenchmark,
  quotaRestartBenchmark,
  serviceBenchmark,
  respBenchmark,
  changesBenchmark,
  startBenchmark,
  exactnessBenchmark,
];
const ROOT = new URL("../../", import.meta.url);
const FULL: Effort = { rounds: 9, sliceMs: 300, quick: false };
const QUICK: Effort = { rounds: 3, sliceMs: 150, quick: true };

const { benchmarks: chosen, quick, whole } = readArguments(process.argv.slice(2));

const machine = describeMachine();
console.log(`${machine}\n`);
let missed = 0;
for (const benchmark of chosen) {
  const own: string[] = [];
  for await (const section of await benchmark.run(quick ? QUICK : FULL)) {
    const markdown = sectionToMarkdown(section);
    console.log(`${markdown}\n`);
    own.push(markdown);
    if (!quick && section.isInReadme)
      writePage("README.md", benchmark.name, [measurementsTable(section)]);
    missed += judge(section).filter(({ met }) => !met).length;
  }
  if (!quick && (whole || BENCHMARKS.includes(benchmark))) {
    writePage(`docs/${benchmark.page ?? "benchmarks.md"}`, benchmark.name, [`${machine}.`, ...own]);
  }
}
console.log(missed === 0 ? "All goals are met." : `${missed} goals are missed.`);

/** Writes a benchmark's tables to their place in a page. */
function writePage(page: string, name: string, tables: readonly string[]): void {
  const file = new URL(page, ROOT);
  const text = wrapProse(tables.join("\n\n"));
  writeFileSync(file, replaceTables(readFileSync(file, "utf8"), name, text));
  console.log(`${page} is written.`);
}

interface Arguments {
  readonly benchmarks: readonly Benchmark[];
  readonly quick: boolean;
  /** Whether all benchmarks run. */
  readonly whole: boolean;
}

/** Reads the command line. Ends the process if an argument is invalid. */
function readArguments(given: readonly string[]): Arguments {
  const names = given.filter((argument) => argument !== "--quick");
  const at = names.indexOf("against");
  const path = at === -1 ? undefined : (names.splice(at, 2)[1] ?? "");
  const unknown = names.find((name) => {
    return name !== "all" && !BENCHMARKS.some((benchmark) => benchmark.name === name);
  });
  if (unknown !== undefined) refuse(`unknown benchmark "${unknown}"`);
  if (path === "") refuse("against needs the path of another checkout");
  const whole = names.includes("all") || (names.length === 0 && path === undefined);
  const chosen = BENCHMARKS.filter(({ name }) => whole || names.includes(name));
  return {
    benchmarks: path === undefined ? chosen : [...chosen, against(path)],
    quick: given.includes("--quick"),
    whole,
  };
}

function against(path: string): Benchmark {
  try {
    return createAgainstBenchmark(resolve(path));
  } catch (error) {
    refuse(`${path} is no checkout of this repository: ${(error as Error).message}`);
  }
}

function refuse(problem: string): never {
  const known = BENCHMARKS.map(({ name }) => name).join(", ");
  console.error(`${problem}; there are ${known}, all, against PATH, and --quick`);
  process.exit(2);
}
