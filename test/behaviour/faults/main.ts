// `npm run explore -- faults`: runs every fault under every coordination and failure policy on real servers, and
// prints a line for each. `--coordination hybrid` and `--only NAME` run a part of them. `--outage 3m` runs one long
// outage and prints the heap use.

import { parseArgs } from "node:util";
import { parseDuration } from "../../../packages/tidegate/src/options/duration.ts";
import { FAULTS } from "./faults.ts";
import { Nodes } from "./nodes.ts";
import { COORDINATIONS, MODES, monotonicMs } from "./orders.ts";
import { lineOf, type Row, rowsOf } from "./rows.ts";
import { type RunOptions, runFault } from "./run-fault.ts";

const NODES = 3;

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

/** Runs the faults. Returns whether there was a problem. */
async function runAll(): Promise<boolean> {
  let failed = false;
  for (const coordination of coordinations) {
    for (const fault of faults) {
      const rows = rowsOf(await runFault(fault, nodes, { ...OPTIONS, coordination }));
      printRows(rows);
      failed ||= hasErrors(rows);
    }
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

function elapsedSeconds(): string {
  return ((monotonicMs() - startedMs) / 1_000).toFixed(0);
}

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(2);
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, value) => sum + value, 0) / numbers.length;
}
