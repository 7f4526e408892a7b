// `npm run bench`: runs the benchmarks, prints their tables, and writes docs/benchmarks.md with its charts and tables.
// With `first-example`, it runs and writes only that part of the page. With names, it runs only those; it then writes
// only tables that stand alone, and none if the run is quick.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { createAgainstBenchmark, PARTS } from "./against/benchmark.ts";
import { describeCheckout, HERE } from "./against/checkout.ts";
import type { Benchmark, Effort, Run } from "./benchmark.ts";
import { EVERYTHING_ELSE, FIRST_EXAMPLE, LONG_SCENARIOS } from "./benchmarks.ts";
import { createFeaturesBenchmark } from "./features/benchmark.ts";
import {
  requirePlaces,
  writeEverythingElse,
  writeFirstExample,
  writeTables,
} from "./pages/write-pages.ts";
import { describeMachine } from "./report/machine.ts";
import { sectionToMarkdown, verdictsTable } from "./report/markdown.ts";
import { judge, type Section } from "./report/section.ts";
import { createFrontendsBenchmark } from "./service/frontends.ts";

const FULL: Effort = { rounds: 7, sliceMs: 300, quick: false };
const QUICK: Effort = { rounds: 3, sliceMs: 100, quick: true };
const RESULTS = `${HERE}bench/results.json`;
const WHOLE_RUN = [...FIRST_EXAMPLE, ...EVERYTHING_ELSE];
const KNOWN = [...WHOLE_RUN, ...LONG_SCENARIOS];
/** These take the path of another checkout, and only print. */
const COMPARISONS = new Map<
  string | undefined,
  (other: string | undefined, parts: string[]) => Benchmark
>([
  [
    "against",
    (other, parts) =>
      createAgainstBenchmark(other ?? fail("against needs the path of another checkout"), parts),
  ],
  ["frontends", createFrontendsBenchmark],
]);

const { positionals: names, values: flags } = parseArgs({
  options: { quick: { type: "boolean" }, resume: { type: "boolean" } },
  allowPositionals: true,
});
const effort = flags.quick ? QUICK : FULL;
const resumes = flags.resume === true;
const isOnlyFirstExample = names.join() === "first-example";
const chosen = isOnlyFirstExample ? [] : choose(names);
if (resumes && chosen.length > 0) fail("--resume continues only a whole run, or first-example");
const machine = describeMachine();
console.log(`${machine}\n`);
const commit = describeCheckout(HERE);
const day = new Date().toISOString().slice(0, 10);

if (chosen.length === 0) await publish(isOnlyFirstExample ? FIRST_EXAMPLE : WHOLE_RUN);
for (const benchmark of chosen) {
  const sections = await runOne(benchmark);
  // The tables behind an answer of docs/benchmarks.md must be from the same run as that page.
  const standsAlone = benchmark.page !== undefined && benchmark.answer === undefined;
  if (effort.quick || !standsAlone) continue;
  // Not the commit, because a rebase would remove it from the history.
  writeTables(HERE, benchmark, `A separate run, on ${day}: ${machine}.`, sections);
  console.log(`docs/measurements/${benchmark.page} is written.`);
}
// A benchmark that failed may have left processes, which end with this one.
process.exit();

/** Saves the results after each benchmark, and continues after a failure, so that `--resume` has little to repeat. */
async function publish(benchmarks: readonly Benchmark[]): Promise<void> {
  requirePlaces(HERE, benchmarks);
  const words = effort.quick ? [...names, "--quick"] : names;
  const command = words.length === 0 ? "npm run bench" : `npm run bench -- ${words.join(" ")}`;
  const run: Run = resumes ? readResults() : { day, commit, machine, command, sections: {} };
  const missing = () => benchmarks.filter(({ name }) => run.sections[name] === undefined);
  const isSame = run.commit === commit && run.machine === machine && run.command === command;
  if (missing().length > 0 && !isSame) {
    fail(`the saved run is "${run.command}" at commit ${run.commit}, on ${run.machine}`);
  }
  for (const benchmark of missing()) {
    try {
      run.sections[benchmark.name] = await runOne(benchmark);
    } catch (error) {
      console.error(`The benchmark ${benchmark.name} failed:`, error);
    }
    writeFileSync(RESULTS, JSON.stringify(run));
  }
  if (missing().length > 0) {
    const failed = missing().map(({ name }) => name);
    console.error(
      `No page is written, since ${failed.join(", ")} failed. Add --resume to repeat those.`,
    );
    process.exit(1);
  }
  writeFirstExample(HERE, run);
  if (!isOnlyFirstExample) writeEverythingElse(HERE, run);
  console.log("docs/benchmarks.md, its charts and its tables are written.");
}

async function runOne(benchmark: Benchmark): Promise<Section[]> {
  const startedMs = performance.now();
  const sections: Section[] = [];
  for await (const section of await benchmark.run(effort)) {
    console.log(`${sectionToMarkdown(section)}\n`);
    const verdicts = judge(section);
    if (verdicts.length > 0) console.log(`${verdictsTable(verdicts)}\n`);
    sections.push(section);
  }
  console.log(`${benchmark.name} took ${Math.round((performance.now() - startedMs) / 1_000)} s.\n`);
  return sections;
}

function readResults(): Run {
  if (!existsSync(RESULTS)) fail("there is no saved run to resume");
  // JSON writes NaN as null.
  return JSON.parse(readFileSync(RESULTS, "utf8"), (_, value) => value ?? Number.NaN) as Run;
}

function choose(words: readonly string[]): Benchmark[] {
  if (words[0] === "features") return [createFeaturesBenchmark(words.slice(1))];
  return COMPARISONS.has(words[0]) ? [comparison(words)] : words.map(named);
}

function named(name: string): Benchmark {
  return KNOWN.find((one) => one.name === name) ?? fail(`unknown benchmark "${name}"`);
}

function comparison([name, path, ...parts]: readonly string[]): Benchmark {
  if (name !== "against" && parts.length > 0) fail(`${name} takes one path, of another checkout`);
  if (!parts.every((part) => Object.hasOwn(PARTS, part)))
    fail(`the parts of against are ${Object.keys(PARTS).join(", ")}`);
  try {
    return COMPARISONS.get(name)!(path && resolve(path), parts);
  } catch (error) {
    fail(`${path} is no checkout of this repository: ${(error as Error).message}`);
  }
}

function fail(problem: string): never {
  const known = KNOWN.map(({ name }) => name).join(", ");
  console.error(
    `${problem}.\nThe arguments are ${known}, ` +
      "first-example, against PATH [PARTS], frontends [PATH], features [PATH] [WORDS], --quick and --resume.",
  );
  process.exit(2);
}
