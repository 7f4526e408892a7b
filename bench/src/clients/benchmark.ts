// Processor time and latency of a check from Python and Go, beside `limits` and redis_rate, which call Redis directly.
// A last table has the cost and the rate of Python's `schedule`.
// A driver reads lines of a contender's name, the checks in flight and a time in milliseconds. It prints a Slice each.
// With 0 in flight, it sends one check for the trial instead, and prints whether that was allowed.

import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import type { Benchmark, Effort } from "../benchmark.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import type { Measurement, Section } from "../report/section.ts";
import { median, percentile } from "../report/statistics.ts";
import { TRIAL_LIMIT, verifyLimiter } from "../verify.ts";
import { startDriver } from "./driver.ts";

const DRIVERS = { python: "contenders.py", go: "go" };
/** The policies of the service, with their limits an hour. The peers get the same limits. */
const LIMITS = { api: 100_000, trial: TRIAL_LIMIT };

const CLIENTS = [
  {
    title: "Python's AsyncClient",
    language: "python",
    prefix: "async-",
    peer: "limits",
    loads: [32, 4, 1],
  },
  { title: "Python's Client", language: "python", prefix: "", peer: "limits", loads: [1] },
  { title: "Go", language: "go", prefix: "", peer: "redis_rate", loads: [32, 4, 1] },
] as const;

const PYTHON_JOBS = [
  { title: "Client, one job at a time", name: "job", inFlight: 1 },
  { title: "AsyncClient, one job at a time", name: "async-job", inFlight: 1 },
  { title: "AsyncClient, 256 jobs at once", name: "async-job", inFlight: 256 },
] as const;

type Language = "python" | "go";

interface Slice {
  readonly cpuUs: number;
  readonly latenciesUs: readonly number[];
}

interface Contender {
  readonly title: string;
  readonly name: string;
  readonly driver: ReturnType<typeof startContenders>;
  /** The processes that work for it. */
  readonly servers: readonly { readonly pid: number }[];
}

export const clientsBenchmark: Benchmark = {
  name: "clients",
  page: "clients.md",
  async *run(effort) {
    await using cleanup = new AsyncDisposableStack();
    const redis = await startRedis();
    cleanup.defer(() => redis.stop());
    const policies = { api: createPolicy(LIMITS.api), trial: createPolicy(LIMITS.trial) };
    const service = await startTidegate(JSON.stringify({ store: redis.url, policies }));
    cleanup.defer(() => service.stop());
    const urls = [`http://127.0.0.1:${service.httpPort}`, redis.url];
    for (const { title, language, prefix, peer, loads } of CLIENTS) {
      await verifyClients(language, [`${prefix}peer`, `${prefix}tidegate`], urls);

      using driver = startContenders(language, urls, "api");
      const ours = { name: `${prefix}tidegate`, servers: [service, redis] };
      const contenders = [
        { title: peer, name: `${prefix}peer`, driver, servers: [redis] },
        { ...ours, title: "Tidegate", driver },
      ];
      // V8 needs some seconds to compile the service.
      await driver.run(ours.name, 8, 10 * effort.sliceMs);
      for (const inFlight of loads) yield await measure(title, contenders, inFlight, effort);
    }
    yield await measurePythonJobs(urls, effort);
  },
};

function createPolicy(perHour: number) {
  return {
    timeout: "1s",
    limits: [{ algorithm: "token-bucket", capacity: perHour, refill: `${perHour}/h` }],
  };
}

async function verifyClients(
  language: Language,
  names: readonly string[],
  urls: readonly string[],
) {
  using driver = startContenders(language, urls, "trial");
  for (const name of names) await verifyLimiter(`${name} in ${language}`, () => driver.check(name));
}

function startContenders(language: Language, urls: readonly string[], policy: keyof typeof LIMITS) {
  const driver = startDriver(DRIVERS[language], [...urls, policy, String(LIMITS[policy])]);
  return {
    run: (name: string, inFlight: number, ms: number) =>
      driver.ask<Slice>(`${name} ${inFlight} ${ms}`),
    check: (name: string) => driver.ask<boolean>(`${name} 0 0`),
    [Symbol.dispose]: driver[Symbol.dispose],
  };
}

async function measureOnce({ name, driver, servers }: Contender, inFlight: number, ms: number) {
  const serversUs = () => servers.reduce((sum, { pid }) => sum + cpuMsOf(pid) * 1_000, 0);
  const before = serversUs();
  const { cpuUs, latenciesUs } = await driver.run(name, inFlight, ms);
  return {
    caller: cpuUs / latenciesUs.length,
    all: (cpuUs + serversUs() - before) / latenciesUs.length,
    p50: percentile(latenciesUs, 0.5),
    p99: percentile(latenciesUs, 0.99),
  };
}

async function measure(
  title: string,
  contenders: readonly Contender[],
  inFlight: number,
  { rounds, sliceMs }: Effort,
): Promise<Section> {
  const results = contenders.map((): Awaited<ReturnType<typeof measureOnce>>[] => []);
  for (const { name, driver } of contenders) await driver.run(name, inFlight, sliceMs);
  for (let round = 0; round < rounds; round += 1)
    for (const [index, contender] of contenders.entries())
      results[index]!.push(await measureOnce(contender, inFlight, sliceMs));
  const peer = contenders[0]!.title;
  const measurements = results.map((slices, index): Measurement => {
    const ratios = slices.map(({ all }, round) => all / results[0]![round]!.all);
    return {
      contender: contenders[index]!.title,
      unit: "µs",
      values: slices.map(({ caller }) => caller),
      columns: [
        { title: `in all ÷ ${peer}`, unit: "ratio", value: median(ratios) },
        { title: "p50", unit: "µs", value: median(slices.map(({ p50 }) => p50)) },
        { title: "p99", unit: "µs", value: median(slices.map(({ p99 }) => p99)) },
      ],
    };
  });
  return {
    title: `${title}, ${inFlight} in flight`,
    how: "",
    valuesTitle: "in the caller",
    measurements,
    comparator: peer,
  };
}

/** Runs empty jobs of `schedule` under a limit that always has room. */
async function measurePythonJobs(
  urls: readonly string[],
  { rounds, sliceMs }: Effort,
): Promise<Section> {
  await verifyClients("python", ["job", "async-job"], urls);
  using driver = startContenders("python", urls, "api");

  const measurements: Measurement[] = [];
  for (const { title, name, inFlight } of PYTHON_JOBS) {
    // This run only warms up the client and the service.
    await driver.run(name, inFlight, 5 * sliceMs);

    const cpuUsPerJob: number[] = [];
    const rates: number[] = [];
    for (let round = 0; round < rounds; round += 1) {
      const startedMs = performance.now();
      const { cpuUs, latenciesUs } = await driver.run(name, inFlight, sliceMs);
      const seconds = (performance.now() - startedMs) / 1_000;
      cpuUsPerJob.push(cpuUs / latenciesUs.length);
      rates.push(latenciesUs.length / seconds);
    }

    measurements.push({
      contender: title,
      unit: "µs",
      values: cpuUsPerJob,
      columns: [{ title: "jobs", unit: "per second", value: median(rates) }],
    });
  }
  return {
    title: "Jobs of `schedule` in Python",
    how: "The jobs are empty and share one key, whose limit always has room. Each calls `reserve` and `settle`.",
    valuesTitle: "in the caller",
    measurements,
  };
}
