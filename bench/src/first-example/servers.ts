// The first example on Redis as users run it: whole Express and Fastify servers, beside the first example of each peer.

import { startRedis } from "tidegate-test-support/redis-server";
import type { Answer, Benchmark, Effort } from "../benchmark.ts";
import { beginAccount } from "../hybrid/redis-use.ts";
import { startContender, verifyContender } from "../process/contender.ts";
import { startCpuMeter } from "../process/cpu-time.ts";
import { ratioBar, showGain } from "../report/figures.ts";
import { type Column, type Measurement, ratio, type Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { planRounds } from "./rounds.ts";
import { FRAMEWORKS } from "./settings.ts";
import { VISITORS, Visitors } from "./visitors.ts";

const FILE = new URL("./server.ts", import.meta.url);
const CONNECTIONS = [1, 4, 64];

interface Slice {
  readonly contender: string;
  readonly connections: number;
  readonly perSecond: number;
  readonly perCall: number;
  readonly serverUs: number;
  readonly redisUs: number;
}

const describeLoad = (connections: number) =>
  connections === 1 ? "1 connection" : `${connections} connections`;
const titleOf = (framework: string, connections: number) =>
  `${framework} on Redis, ${describeLoad(connections)}`;

export const serversBenchmark: Benchmark = {
  name: "servers",
  async *run(effort) {
    for (const [framework, { ours, other }] of Object.entries(FRAMEWORKS)) {
      const slices = await measure([ours, other], effort);
      for (const connections of CONNECTIONS) {
        const ofLoad = slices.filter((slice) => slice.connections === connections);
        yield {
          title: titleOf(framework, connections),
          how: "",
          measurements: [ours, other].map((contender) => summarize(contender, ofLoad)),
          comparator: other,
        };
      }
    }
  },
  answer: (sections) => [answerServers(sections)],
};

async function measure(names: readonly string[], effort: Effort): Promise<Slice[]> {
  const { sliceMs, warmUpRounds, rounds, starts } = planRounds(names.length, effort);
  for (const name of names) {
    const redis = await startRedis();
    await verifyContender(name, FILE, [name, redis.url]).finally(() => redis.stop());
  }

  const slices: Slice[] = [];
  for (let start = 0; start < starts; start += 1) {
    await using cleanUps = new AsyncDisposableStack();
    const loads = [];
    for (const name of names) loads.push(await openLoad(name, cleanUps));

    // The warm-up has all loads, because each takes other paths through the code.
    for (let round = 0; round < warmUpRounds; round += 1) {
      for (const load of loads) await load(CONNECTIONS[round % CONNECTIONS.length]!, sliceMs);
    }
    for (let round = 0; round < rounds; round += 1) {
      for (const connections of CONNECTIONS) {
        for (const load of loads) slices.push(await load(connections, sliceMs));
      }
    }
  }
  return slices;
}

/** Starts a server with a Redis of its own. The returned function keeps some connections to it busy for a time. */
async function openLoad(contender: string, cleanUps: AsyncDisposableStack) {
  const redis = await startRedis();
  cleanUps.defer(() => redis.stop());
  const server = await startContender(contender, FILE, [contender, redis.url]);
  cleanUps.defer(server.stop);
  const { pid, port } = await server.measure();
  const visitors = cleanUps.use(await Visitors.connect(port!, Math.max(...CONNECTIONS)));

  return async (connections: number, durationMs: number): Promise<Slice> => {
    const readRedisUse = await beginAccount(redis.client);
    const readServerUs = startCpuMeter([pid!]);
    const startMs = performance.now();
    const requests = await visitors.send(connections, durationMs);
    const perSecond = (1_000 * requests) / (performance.now() - startMs);
    const serverUs = readServerUs() / requests;
    const { calls, cpuUs } = await readRedisUse();

    // This throws if the server has warned of an outage.
    await server.measure();
    const perCall = requests / calls;
    if (perCall > connections) throw new Error(`${contender} did not ask Redis for each request`);
    return { contender, connections, perSecond, perCall, serverUs, redisUs: cpuUs / requests };
  };
}

function summarize(contender: string, slices: readonly Slice[]): Measurement {
  const own = slices.filter((slice) => slice.contender === contender);
  const medianOf = (field: "perCall" | "serverUs" | "redisUs") =>
    median(own.map((slice) => slice[field]));
  const columns: Column[] = [
    { title: "checks per script call", unit: "commands", value: medianOf("perCall") },
    { title: "server CPU per request", unit: "µs", value: medianOf("serverUs") },
    { title: "Redis CPU per request", unit: "µs", value: medianOf("redisUs") },
  ];
  return { contender, unit: "per second", values: own.map(({ perSecond }) => perSecond), columns };
}

function answerServers(sections: readonly Section[]): Answer {
  const frameworks = Object.entries(FRAMEWORKS).map(([framework, { ours, other }]) => {
    const comparisons = CONNECTIONS.map((connections) => {
      const work = titleOf(framework, connections);
      const section = sections.find(({ title }) => title === work)!;
      const headline = { setting: `${framework} server on Redis`, load: describeLoad(connections) };
      return { work, other, ratio: ratio(section, ours, other), headline };
    });
    const cells = comparisons.map((one) => showGain(one.ratio, "as many"));
    return { comparisons, row: `| ${framework}, beside ${other} | ${cells.join(" | ")} |` };
  });
  return {
    question: "How fast is a whole server on Redis?",
    text:
      `A server with one route gets requests from ${VISITORS} visitors behind a proxy. Tidegate sends concurrent ` +
      "checks to Redis in one call, so it gains with the number of busy connections. Most servers have only a " +
      "few. Compared with the usual limiter, the server answers this many requests a second:\n\n" +
      `| server | ${CONNECTIONS.map(describeLoad).join(" | ")} |\n|---|---|---|---|\n` +
      `${frameworks.map(({ row }) => row).join("\n")}\n\n` +
      "Redis is on the same machine. A network adds the same round trip to both.",
    name: "redis-servers",
    chart: {
      title: "Requests a second ÷ the usual limiter",
      hint: "further right is better; logarithmic scale",
      groups: frameworks.map(({ comparisons }) =>
        comparisons.map((one) => ratioBar(one.work, one.ratio)),
      ),
      isRatios: true,
    },
    section: sections[0]!,
    comparisons: frameworks.flatMap(({ comparisons }) => comparisons),
  };
}
