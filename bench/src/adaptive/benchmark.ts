// A real HTTP backend under overload: without a limiter, and behind a fixed limit, Envoy and an adaptive limit.

import { Agent, get } from "node:http";
import { adaptive, concurrency, type Limit } from "tidegate";
import { startEnvoy, typed } from "../../../test/outside/proxies/envoy-process.ts";
import type { Benchmark } from "../benchmark.ts";
import { startContender } from "../process/contender.ts";
import { sendAtRandom } from "../quota/real-envoys.ts";
import { barsOf } from "../report/figures.ts";
import { type Bound, figure, type Measurement } from "../report/section.ts";
import { percentile } from "../report/statistics.ts";
import { CAPACITY, MEAN_MS, WORKERS } from "./backend.ts";

/** Multiples of the capacity: all requests of each phase, and those with high priority. */
const LOADS = [0.5, 3, 10];
const HIGH_LOAD = 0.3;
const TIMEOUT_MS = 2_000;
const [GOODPUT, RATIO, HIGH, DENIED] = [
  "goodput ÷ capacity",
  "p99 ÷ unloaded",
  "high priority served",
  "denied",
];

interface Server {
  readonly port: number;
  stop(): Promise<void>;
}

const ENVOY_FILTER = {
  name: "adaptive",
  typed_config: {
    ...typed("filters.http.adaptive_concurrency.v3.AdaptiveConcurrency"),
    gradient_controller_config: {
      concurrency_limit_params: { concurrency_update_interval: `${(5 * MEAN_MS) / 1_000}s` },
      min_rtt_calc_params: { interval: "60s" },
    },
  },
};

async function startServer(limit?: Limit, backendPort?: number): Promise<Server> {
  const args = limit ? [JSON.stringify(limit), String(backendPort)] : [];
  const child = await startContender("server", new URL("server.ts", import.meta.url), args);
  return { port: (await child.measure()).port!, stop: child.stop };
}

const FRONTS: Record<string, (port: number, count: number) => Promise<Server>> = {
  "fixed limit": (port, count) =>
    startServer(concurrency({ limit: (2 * WORKERS) / count, ttl: "10s" }), port),
  Envoy: (appPort) => startEnvoy({ grpcPorts: [], filters: [ENVOY_FILTER], appPort }),
  "Tidegate adaptive": (port) => startServer(adaptive({ target: 3 * MEAN_MS }), port),
};

const NONE = { name: "no limiter", count: 0, start: undefined };
const CONTENDERS = Object.entries(FRONTS).flatMap(([name, start]) =>
  [1, 5].map((count) => ({
    name: `${name}, ${count === 1 ? "1 process" : "5 processes"}`,
    count,
    start,
  })),
);

export const adaptiveBenchmark: Benchmark = {
  name: "adaptive",
  page: "adaptive.md",
  async run({ quick }) {
    const phases = new Map<string, Sample[][]>();
    const seconds = quick ? 2 : 12;
    for (const { name, count, start } of [NONE, ...CONTENDERS]) {
      const backend = await startServer();
      const fronts = await Promise.all(
        Array.from({ length: count }, () => start!(backend.port, count)),
      );
      const samples: Sample[][] = [];
      for (const load of LOADS)
        samples.push(await offer(count > 0 ? fronts : [backend], load, seconds));
      phases.set(name, samples);
      await Promise.all([backend, ...fronts].map((server) => server.stop()));
    }
    const unloadedMs = p99Of(phases.get(NONE.name)![0]!);
    return LOADS.map((load, index) => ({
      title: `${load} × the capacity`,
      how: `Requests arrive at ${load * CAPACITY}/s, and are measured for ${seconds} s.`,
      valuesTitle: "p99",
      measurements: Array.from(phases, ([name, samples]) =>
        rowOf(name, samples[index]!, { seconds, unloadedMs }),
      ),
      bounds: CONTENDERS.slice(-2).flatMap(({ name }) => boundsOf(name, load)),
    }));
  },
  charts(sections) {
    const section = sections.at(-1)!;
    const bars = barsOf(section).map((bar) => ({
      ...bar,
      label: `${bar.label}: ${Math.floor(figure(section, bar.label, HIGH).value)} %`,
    }));
    const hint = `with the share of high priority served; timeout ${TIMEOUT_MS} ms`;
    return { adaptive: { title: `p99 latency at ${section.title}`, hint, groups: [bars] } };
  },
};

interface Sample {
  readonly isHigh: boolean;
  readonly result: "served" | "denied" | "failed";
  readonly ms: number;
}

/** Sends requests at random times to random servers. Returns the samples after the warm-up. */
async function offer(servers: readonly Server[], load: number, seconds: number): Promise<Sample[]> {
  const agent = new Agent({ keepAlive: true });
  const samples: Sample[] = [];
  // In the first phase, each Envoy measures the unloaded latency, and denies requests meanwhile.
  const warmUpSeconds = load === LOADS[0] ? 8 : 3;
  await sendAtRandom(load * CAPACITY, warmUpSeconds + seconds, async (second) => {
    const { port } = servers[Math.floor(Math.random() * servers.length)]!;
    const isHigh = Math.random() * load < HIGH_LOAD;
    const startMs = performance.now();
    const status = await new Promise<number | undefined>((resolve) => {
      const options = {
        host: "127.0.0.1",
        port,
        path: isHigh ? "/high" : "/",
        agent,
        timeout: TIMEOUT_MS,
      };
      const request = get(options, (response) => resolve(response.resume().statusCode));
      request.on("timeout", () => request.destroy()).on("error", () => resolve(undefined));
    });
    const result =
      status === 200 ? "served" : status === 429 || status === 503 ? "denied" : "failed";
    if (second >= warmUpSeconds) samples.push({ isHigh, result, ms: performance.now() - startMs });
  });
  agent.destroy();
  return samples;
}

function p99Of(samples: readonly Sample[]): number {
  return percentile(
    samples.filter(({ result }) => result !== "denied").map(({ ms }) => ms),
    0.99,
  );
}

function rowOf(
  contender: string,
  samples: readonly Sample[],
  { seconds, unloadedMs }: { seconds: number; unloadedMs: number },
): Measurement {
  const count = (some: readonly Sample[], wanted: Sample["result"]) =>
    some.filter(({ result }) => result === wanted).length;
  const high = samples.filter(({ isHigh }) => isHigh);
  return {
    contender,
    unit: "ms",
    values: [p99Of(samples)],
    columns: [
      { title: RATIO, unit: "ratio", value: p99Of(samples) / unloadedMs },
      { title: GOODPUT, unit: "ratio", value: count(samples, "served") / seconds / CAPACITY },
      { title: HIGH, unit: "%", value: (100 * count(high, "served")) / high.length },
      { title: DENIED, unit: "%", value: (100 * count(samples, "denied")) / samples.length },
    ],
  };
}

function boundsOf(contender: string, load: number): Bound[] {
  const bound = (column: string, range: Partial<Bound>) => ({
    title: `${contender}: ${column}`,
    contender,
    column,
    ...range,
  });
  if (load < 1) return [bound(DENIED, { atMost: 0 })];
  return [
    bound(GOODPUT, { atLeast: 0.9 }),
    bound(RATIO, { atMost: 3 }),
    bound(HIGH, { atLeast: 99 }),
  ];
}
