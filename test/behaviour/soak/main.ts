// `npm run explore -- soak 30m [SEED]`: runs the soak for that long, and prints its results.
// Fails if a promise is broken.
//
// The soak keeps several setups of nodes under traffic and faults, side by side. It audits their counts after each
// event, and at the end looks for memory, handles or files that have kept growing.

import { randomInt } from "node:crypto";
import { parseDuration } from "../../../packages/tidegate/src/options/duration.ts";
import { MIN_SAMPLES, trendsOf } from "./growth.ts";
import { type Sample, SETUPS, soak } from "./soak.ts";

const { duration, durationMs, seed } = readArguments();

// The servers end with this process, if it runs its exit handlers.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Exits with the usage if the command line is wrong. */
function readArguments() {
  const [duration = "5m", seedText = `${randomInt(2 ** 31)}`, ...rest] = process.argv.slice(2);
  try {
    const durationMs = parseDuration("the duration", duration);
    if (!/^\d+$/.test(seedText) || rest.length > 0) throw new Error("the seed must be one number");
    return { duration, durationMs, seed: Number(seedText) };
  } catch (error) {
    console.error(`${(error as Error).message}\nUsage: npm run explore -- soak [DURATION] [SEED]`);
    process.exit(2);
  }
}

/** A replacer for JSON.stringify that keeps one decimal. */
const roundNumbers = (_: string, value: unknown) =>
  typeof value === "number" ? Number(value.toFixed(1)) : value;

/** @throws Error if a gauge has grown beyond its margin. */
function reportGrowth(setup: string, samples: readonly Sample[]): void {
  const trends = Object.keys(samples[0]!).flatMap((owner) =>
    trendsOf(samples.map((sample) => sample[owner]!)).map((trend) => ({ owner, ...trend })),
  );

  console.log(`${setup}: the median in each sixth of the events; heaps after a garbage collection`);
  for (const { owner, name, sixths } of trends) {
    const cells = sixths.map((value) => value.toFixed(name.endsWith("MiB") ? 1 : 0).padStart(7));
    console.log(`  ${owner.padEnd(12)}${name.padEnd(22)}${cells.join("")}`);
  }

  const grown = trends.find(({ isFlat }) => !isFlat);
  if (grown) throw new Error(`${setup}: "${grown.name}" of the ${grown.owner} has grown`);
}

/** Runs one setup and prints its results. Calls `onStarted` after each event, and after a failure. */
async function runSetup(setup: keyof typeof SETUPS, onStarted: () => void): Promise<void> {
  const progress = (event: string, gauges: object) => {
    onStarted();
    const seconds = Math.round(performance.now() / 1_000);
    console.log(`${seconds} s, ${setup}, ${event}: ${JSON.stringify(gauges, roundNumbers)}`);
  };

  try {
    const { samples, ...counts } = await soak({ setup, durationMs, seed, progress });
    console.log(`${setup}: all counts are within their bounds`, counts);
    if (samples.length < MIN_SAMPLES) console.log("The run is too short to show a leak.");
    else reportGrowth(setup, samples);
  } catch (error) {
    console.error(`FAILED: ${(error as Error).message}`);
    process.exitCode = 1;
    onStarted();
  }
}

console.log(`npm run explore -- soak ${duration} ${seed}`);
// Each setup waits for the first event of the one before: a busy machine cannot start all processes at once.
const runningSetups: Promise<void>[] = [];
for (const setup of Object.keys(SETUPS) as (keyof typeof SETUPS)[]) {
  const started = Promise.withResolvers<void>();
  runningSetups.push(runSetup(setup, started.resolve));
  await started.promise;
}
await Promise.all(runningSetups);
