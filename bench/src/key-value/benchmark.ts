// The processor time of a check on the built-in adapters, beside the stores of rate-limiter-flexible. Tidegate is the
// packed library, and the servers start as in the tests.

import {
  createProject,
  DRIVERS,
  type Project,
} from "../../../test/outside/stores/key-value-project.ts";
import { START_SERVER } from "../../../test/outside/stores/key-value-servers.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import type { Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { DATABASES, type DatabaseName, WORKLOADS } from "./workloads.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const [TIDEGATE, FLEXIBLE] = ["Tidegate", "rate-limiter-flexible"];

/** The microseconds of a check in each round, by the title of the workload. */
type Rounds = readonly Record<string, number>[];

export const keyValueBenchmark: Benchmark = {
  name: "key-value",
  page: "key-value.md",
  async *run(effort) {
    const databases = Object.keys(DATABASES) as DatabaseName[];
    const project = await createProject();

    for (const database of databases) {
      const [ours, theirs] = await measure(database, project, effort);
      yield toSection(database, ours!, theirs!);
    }
  },
};

/** Starts a server, and returns the rounds of Tidegate and those of rate-limiter-flexible. */
async function measure(
  database: DatabaseName,
  project: Project,
  { rounds, sliceMs }: Effort,
): Promise<Rounds[]> {
  await using cleanUps = new AsyncDisposableStack();
  const { child, url } = await START_SERVER[database](project.require, {
    onTestFinished: (cleanUp) => cleanUps.defer(async () => void (await cleanUp())),
  });

  return await measureInTurn({
    file: FILE,
    names: [TIDEGATE, FLEXIBLE],
    args: [database, project.folder, url, `${child.pid}`],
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

  const driver = database === "memcached" ? "The driver of rate-limiter-flexible" : "The driver";
  return {
    title: DATABASES[database],
    how: `${driver} is ${DRIVERS[database].replace("@", " ")}.`,
    valuesTitle: "Tidegate's time ÷ the other's",
    measurements,
  };
}
