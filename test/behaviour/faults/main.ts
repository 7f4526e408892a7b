// `npm run explore -- faults`: runs every fault under every coordination and failure policy on real servers, and
// writes the tables of docs/measurements/faults.md.
// `--coordination hybrid` writes only that table. `--only NAME` runs some faults and writes nothing. `--outage 3m` runs
// one long outage and prints the heap use.

import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { parseDuration } from "../../../packages/tidegate/src/options/duration.ts";
import { FAULTS } from "./faults.ts";
import { Nodes } from "./nodes.ts";
import { COORDINATIONS, MODES, monotonicMs } from "./orders.ts";
import { lineOf, type Row, rowsOf, tablesOf } from "./rows.ts";
import { type RunOptions, runFault } from "./run-fault.ts";

const NODES = 3;
const PAGE = fileURLToPath(new URL("../../../docs/measurements/faults.md", import.meta.url));
const TABLE_END = "<!-- end of the table -->";

const { values: flags } = parseOptions();
const OPTIONS: RunOptions = {
  coordination: findCoordination(flags.coordination ?? "central"),
  modes: MODES,
  timeoutMs: 50,
  beforeMs: 2_500,
  outageMs: 4_000,
  afterMs: 1_500,
};

const unhandled: string[] = [];
process.on("unhandledRejection", (error) => unhandled.push(String(error)));

const coordinations = flags.coordination === undefined ? COORDINATIONS : [OPTIONS.coordination];
const faults = flags.only === undefined ? FAULTS : flags.only.map(findFault);
const outageMs = flags.outage === undefined ? undefined : parseDuration("--outage", flags.outage);

const startedMs = monotonicMs();
const nodes = new Nodes(NODES);
try {
  const failed = outageMs === undefined ? await runAll() : await runLongOutage(outageMs);
  if (unhandled.length > 0) console.error(`Not handled in the suite itself: ${unhandled}`);
  process.exitCode = failed || unhandled.length > 0 ? 1 : 0;
} finally {
  await nodes.stop();
}

function parseOptions() {
  const options = {
    only: { type: "string", multiple: true },
    outage: { type: "string" },
    coordination: { type: "string" },
  } as const;
  try {
    return parseArgs({ options });
  } catch (error) {
    return fail((error as Error).message);
  }
}

function fail(message: string): never {
  console.error(
    `${message}\nUsage: npm run explore -- faults [--only NAME]... [--coordination NAME] [--outage DURATION]`,
  );
  process.exit(2);
}

/** Runs the faults, and writes the table if all of them ran. Returns whether there was a problem. */
async function runAll(): Promise<boolean> {
  let failed = false;
  for (const coordination of coordinations) {
    const rows: Row[] = [];
    for (const fault of faults) {
      const faultRows = rowsOf(await runFault(fault, nodes, { ...OPTIONS, coordination }));
      printRows(faultRows);
      rows.push(...faultRows);
    }
    if (flags.only === undefined) writeTable(coordination, rows);
    failed ||= hasErrors(rows);
  }
  return failed;
}

function printRows(rows: readonly Row[]): void {
  for (const row of rows) console.log(lineOf(row, startedMs));
}

function hasErrors(rows: readonly Row[]): boolean {
  return rows.some(({ wrong }) => wrong.length > 0);
}

function findFault(name: string) {
  const fault = FAULTS.find((known) => known.name === name);
  if (fault !== undefined) return fault;
  const names = FAULTS.map((known) => known.name).join(", ");
  return fail(`--only must be one of ${names}, got "${name}"`);
}

function findCoordination(name: string) {
  const coordination = COORDINATIONS.find((known) => known === name);
  if (coordination !== undefined) return coordination;
  return fail(`--coordination must be one of ${COORDINATIONS.join(", ")}, got "${name}"`);
}

/** Runs one outage under load, and prints whether the nodes' heaps grow. Returns whether there was a problem. */
async function runLongOutage(lastsMs: number): Promise<boolean> {
  const fault = flags.only === undefined ? findFault("refused") : faults[0]!;
  const heaps: number[] = [];
  const sample = async () => {
    const used = await nodes.heapsUsed();
    heaps.push(Math.max(...used));
    console.log(`[${elapsedSeconds()} s] heap used, MB: ${used.map(megabytes).join(", ")}`);
  };

  const rows = rowsOf(await runFault(fault, nodes, { ...OPTIONS, outageMs: lastsMs, sample }));
  printRows(rows);

  // In the first quarter the heap is still warming up.
  const quarter = Math.floor(heaps.length / 4);
  const earlyBytes = mean(heaps.slice(quarter, 2 * quarter));
  const lateBytes = mean(heaps.slice(-quarter));
  console.log(
    `Largest heap: ${megabytes(earlyBytes)} MB on average in the second quarter of the samples, ` +
      `${megabytes(lateBytes)} MB in the last`,
  );
  return hasErrors(rows);
}

/** Replaces the text between the two markers of this coordination's table. */
function writeTable(coordination: string, rows: readonly Row[]): void {
  const page = readFileSync(PAGE, "utf8");
  const begin = `<!-- table: npm run explore -- faults --coordination ${coordination} -->`;
  const [before, rest] = page.split(begin);
  if (!rest?.includes(TABLE_END)) throw new Error(`${PAGE} has no ${begin}`);

  const asked = rows.reduce((sum, row) => sum + row.asked, 0).toLocaleString("en");
  const day = new Date().toISOString().slice(0, 10);
  const setup =
    `${NODES} nodes, ${asked} checks, on ${day}. Timeout ${OPTIONS.timeoutMs} ms, Node ${process.versions.node}, ` +
    `${cpus().length} × ${cpus()[0]?.model.trim() ?? "CPU"}.`;
  const after = rest.slice(rest.indexOf(TABLE_END));
  writeFileSync(PAGE, `${before}${begin}\n\n${setup}\n\n${tablesOf(rows)}\n\n${after}`);
}

function elapsedSeconds(): string {
  return ((monotonicMs() - startedMs) / 1_000).toFixed(0);
}

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(2);
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, value) => sum + value, 0) / numbers.length;
}
