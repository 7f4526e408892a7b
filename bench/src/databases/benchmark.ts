// Checks a second in PostgreSQL and SQLite, beside the stores of rate-limiter-flexible.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startPostgres } from "tidegate-test-support/postgres-server";
import type { Benchmark, Effort } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import type { Section } from "../report/section.ts";
import { measureLoneChecks } from "./lone-checks.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const [CENTRAL, FLEXIBLE, HYBRID] = [
  "Tidegate",
  "rate-limiter-flexible",
  "Tidegate, hybrid",
] as const;
const LOGS = ["100", "1,000"].map((entries) => `Tidegate, a full sliding log of ${entries}`);

const LOADS = [
  { title: "one at a time, one key", inFlight: 1, keys: 1 },
  { title: "64 in flight, one key", inFlight: 64, keys: 1 },
  { title: "64 in flight, 10,000 keys", inFlight: 64, keys: 10_000 },
];

export const databasesBenchmark: Benchmark = {
  name: "databases",
  page: "databases.md",
  async *run(effort) {
    const server = await startPostgres();
    const folder = mkdtempSync(join(tmpdir(), "tidegate-bench-"));
    try {
      yield await measureLoneChecks(server.url, effort);
      yield* measure("PostgreSQL", server.url, effort);
      yield* measure("SQLite", folder, effort);
    } finally {
      await server.stop();
      rmSync(folder, { recursive: true });
    }
  },
};

async function* measure(
  database: "PostgreSQL" | "SQLite",
  address: string,
  { rounds, sliceMs }: Effort,
): AsyncIterable<Section> {
  for (const { title, inFlight, keys } of LOADS) {
    const names = [CENTRAL, FLEXIBLE, ...(inFlight === 1 ? [HYBRID, ...LOGS] : [])];
    const request = { sliceMs, concurrency: inFlight };
    const args = [`${keys}`, address];
    const results = await measureInTurn({ file: FILE, names, args, rounds, request });
    yield {
      title: `${database}, ${title}`,
      how: "",
      measurements: names.map((contender, index) => {
        const values = results[index]!.map(({ perSecond }) => perSecond!);
        return { contender, unit: "per second", values };
      }),
      comparator: FLEXIBLE,
    };
  }
}
