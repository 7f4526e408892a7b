import { type PolicyOptions, tokenBucket } from "tidegate";
import { simulate } from "tidegate-simulator";
import type { Benchmark } from "../benchmark.ts";
import type { Measurement, Section } from "../report/section.ts";

const NODES = 8;
const USUAL = { perMinute: 100, keys: 10_000, rate: 200 };
const WORKLOADS = {
  "10,000 users, 100 a minute": USUAL,
  "10,000 users, 1,000 a minute": { ...USUAL, perMinute: 1_000 },
  "200 tenants, 6,000 a minute": { ...USUAL, perMinute: 6_000, keys: 200 },
  ...Object.fromEntries(
    [3, 15, 50].map((each) => [
      `one key, ${each} a second on each node`,
      { perMinute: 600_000, keys: 1, rate: NODES * each },
    ]),
  ),
};

function contenders(perMinute: number): Record<string, PolicyOptions> {
  const central = {
    limits: [tokenBucket({ capacity: perMinute, refill: `${perMinute}/m` })],
    timeout: "1s",
  };
  const hybrid = { ...central, coordination: "hybrid" } as const;
  return { central, hybrid };
}

export const longTailBenchmark: Benchmark = {
  name: "long-tail",
  page: "hybrid.md",
  async *run({ quick }) {
    yield await keyUpdates(quick ? 10 : 120);
  },
};

async function keyUpdates(seconds: number): Promise<Section> {
  const measurements: Measurement[] = [];
  for (const [name, { perMinute, keys, rate }] of Object.entries(WORKLOADS)) {
    const { configurations } = await simulate({
      name,
      duration: `${seconds}s`,
      nodes: { count: NODES },
      traffic: [{ rate, spread: "round-robin", keys: { count: keys, distribution: "zipf" } }],
      configurations: contenders(perMinute),
    });
    const unit = "per request" as const;
    const columns = configurations.map((run) => ({
      title: run.name,
      unit,
      value: run.keyUpdates / run.requests,
    }));
    measurements.push({ contender: name, unit, values: [], columns });
  }
  const how =
    `Simulated: ${seconds} s from the start of ${NODES} nodes behind round robin. Users and tenants send 200 ` +
    "requests a second, with a Zipf spread. Under hybrid, each node also announces itself once a second.";
  return { title: "Key updates for a request", how, measurements };
}
