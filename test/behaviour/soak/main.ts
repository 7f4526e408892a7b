// `npm run soak -- 30m [SEED]`: runs the soak for that long, and prints its results. Fails if a promise is broken.

import { randomInt } from "node:crypto";
import { parseDuration } from "../../../packages/tidegate/src/options/duration.ts";
import { LEAST_SAMPLES, trendsOf } from "./growth.ts";
import { soak } from "./soak.ts";

const [duration = "5m", seedText = `${randomInt(2 ** 31)}`, ...rest] = process.argv.slice(2);
const seed = Number(seedText);
let durationMs: number;
try {
  durationMs = parseDuration("the duration", duration);
  if (!/^\d+$/.test(seedText) || rest.length > 0) throw new Error("the seed must be one number");
} catch (error) {
  console.error(`${(error as Error).message}\nUsage: npm run soak -- [DURATION] [SEED]`);
  process.exit(2);
}
// The servers end with this process, if it runs its exit handlers.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const rounded = (_: string, value: unknown) =>
  typeof value === "number" ? Number(value.toFixed(1)) : value;

console.log(`npm run soak -- ${duration} ${seed}`);
await Promise.all(
  (["redis", "gossip"] as const).map(async (sharing) => {
    const progress = (event: string, gauges: object) => {
      const seconds = Math.round(performance.now() / 1_000);
      console.log(`${seconds} s, ${sharing}, ${event}: ${JSON.stringify(gauges, rounded)}`);
    };
    try {
      const { samples, ...counts } = await soak({ sharing, durationMs, seed, progress });
      console.log(`${sharing}: all counts are within their bounds`, counts);
      if (samples.length < LEAST_SAMPLES)
        return console.log("The run is too short to show a leak.");
      const trends = trendsOf(samples);
      console.table(JSON.parse(JSON.stringify(trends, rounded)));
      for (const { name, isFlat } of trends) if (!isFlat) throw new Error(`${name} has grown`);
    } catch (error) {
      console.error(`FAILED: ${(error as Error).message}`);
      process.exitCode = 1;
    }
  }),
);
