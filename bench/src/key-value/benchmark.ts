// The processor time of a check with keyValueStore, beside the stores of rate-limiter-flexible. The adapters are the
// code blocks of docs/key-value.md, and the servers start as in the tests of that page.

import { join } from "node:path";
import { DRIVERS, saveAdapter } from "tidegate-test-support/page-adapters";
import { START_SERVER } from "../../../test/outside/stores/key-value-servers.ts";
import { install } from "../../../test/outside/versions/install.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import type { Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { DATABASES, type DatabaseName, WORKLOADS } from "./workloads.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const [TIDEGATE, FLEXIBLE] = ["Tidegate", "rate-limiter-flexible"];
const TOLERANCE = 0.1;

/** The microseconds of a check in each round, by the title of the workload. */
type Rounds = readonly Record<string, number>[];

export const keyValueBenchmark: Benchmark = {
  name: "key-value",
  page: "key-value.md",
  async *run(effort) {
    const databases = Object.keys(DATABASES) as DatabaseName[];
    const project = install(...databases.map((database) => DRIVERS[database])).folder;

    for (const database of databases) {
      const [ours, theirs] = await measure(database, join(project, database), effort);
      yield toSection(database, ours!, theirs!);
    }
  },
};

/** Starts a server, and returns the rounds of Tidegate and those of rate-limiter-flexible. */
async function measure(
  database: DatabaseName,
  folder: string,
  { rounds, sliceMs }: Effort,
): Promise<Rounds[]> {
  const adapterPath = saveAdapter(database, folder);
  await using cleanUps = new AsyncDisposableStack();
  const { child, variables } = await START_SERVER[database](folder, {
    onTestFinished: (cleanUp) => cleanUps.defer(async () => void (await cleanUp())),
  });
  // The contenders inherit these variables, through which the adapter finds the server.
  Object.assign(process.env, variables);

  return await measureInTurn({
    file: FILE,
    names: [TIDEGATE, FLEXIBLE],
    args: [database, adapterPath, `${child.pid}`],
    rounds,
    // Linux reports the server's time in steps of 10 ms, so the usual slice would be too coarse.
    request: { durationMs: 2 * sliceMs },
  });
}

function toSection(database: DatabaseName, ours: Rounds, theirs: Rounds): Section {
  const measurements = WORKLOADS.map(({ title }) => {
    const ourTimes = ours.map((round) => round[title]!);
    const theirTimes = theirs.map((round) => round[title]!);
    return {
      contender: title,
      unit: "ratio",
      values: ourTimes.map((us, round) => us / theirTimes[round]!),
      columns: [
        { title: TIDEGATE, unit: "µs", value: median(ourTimes) },
        { title: FLEXIBLE, unit: "µs", value: median(theirTimes) },
      ],
    } as const;
  });

  return {
    title: DATABASES[database],
    how: `The driver is ${DRIVERS[database].replace("@", " ")}.`,
    valuesTitle: "Tidegate's time ÷ the other's",
    measurements,
    bounds: WORKLOADS.map(({ title, targets }) => ({
      title: `${DATABASES[database]}, ${title}`,
      contender: title,
      atMost: targets[database],
      tolerance: TOLERANCE,
    })),
  };
}
