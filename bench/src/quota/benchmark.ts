// Envoys that share one limit through the quota service: two real ones, and up to 50 in the simulator.

import { tokenBucket } from "tidegate";
import { simulate } from "tidegate-simulator";
import type { Benchmark } from "../benchmark.ts";
import type { Measurement } from "../report/section.ts";
import { DEMAND, type Phases, type Result, runRealEnvoys } from "./real-envoys.ts";

const RECOVERY_SECONDS = 15;
const DURING = `first ${RECOVERY_SECONDS} s after the faults`;
const AFTER = "after that";
const MESSAGES = "messages per Envoy and second";
const REAL = "2 real Envoys, 100/s";
const SIMULATED = [
  [1, 100],
  [5, 100],
  [50, 1_000],
  [50, 100],
] as const;

export const quotaBenchmark: Benchmark = {
  name: "quota",
  page: "quota.md",
  async run({ quick }) {
    const steady = quick ? 10 : 60;
    const phases = { faultSecond: steady, endSecond: 2 * steady + RECOVERY_SECONDS };
    const measurements = [rowOf(REAL, await runRealEnvoys(100, phases), phases)];
    for (const [count, rate] of SIMULATED) {
      measurements.push(
        rowOf(`${count} simulated, ${rate}/s`, await runSimulated(count, rate, phases), phases),
      );
    }
    const how =
      `One key, two nodes with Redis, and a demand of ${DEMAND} × the limit. The capacity is one second of the rate. ` +
      "One real Envoy has nine tenths of the demand; the n-th simulated one has an n-th of the demand of the first. " +
      `After ${steady} s, a node is killed, and its Envoys must reconnect. The busiest Envoy stops too, unless it is ` +
      "alone, and the others get its requests. Messages count in both directions.";
    return [{ title: "Allowed ÷ limit", how, valuesTitle: `first ${steady} s`, measurements }];
  },
};

function rowOf(
  contender: string,
  { used, messages }: Result,
  { faultSecond, endSecond }: Phases,
): Measurement {
  const mean = (from: number, to: number) =>
    used.slice(from, to).reduce((sum, one) => sum + one) / (to - from);
  const recovered = faultSecond + RECOVERY_SECONDS;
  return {
    contender,
    unit: "of ideal",
    values: [mean(0, faultSecond)],
    columns: [
      { title: DURING, unit: "of ideal", value: mean(faultSecond, recovered) },
      { title: AFTER, unit: "of ideal", value: mean(recovered, endSecond) },
      { title: MESSAGES, unit: "per request", value: messages },
    ],
  };
}

async function runSimulated(
  count: number,
  rate: number,
  { faultSecond, endSecond }: Phases,
): Promise<Result> {
  const at = `${faultSecond}s`;
  const limits = [tokenBucket({ capacity: rate, refill: `${rate}/s` })];
  const { configurations } = await simulate({
    name: "quota",
    duration: `${endSecond}s`,
    nodes: { count: 2 },
    traffic: [{ rate: DEMAND * rate, keys: ["all"] }],
    configurations: {
      quota: { limits, envoys: { count, distribution: "zipf", ...(count > 1 && { stops: at }) } },
    },
    faults: [{ fault: "crash", at, for: `${endSecond - faultSecond}s`, nodes: [1] }],
  });
  const { timeline, messagesPerEnvoySecond } = configurations[0]!;
  const used = new Array<number>(endSecond).fill(0);
  for (const [index, units] of timeline.allowedUnits.entries()) {
    used[Math.floor((index * timeline.intervalMs) / 1_000)]! += units / rate;
  }
  return { used, messages: messagesPerEnvoySecond! };
}
