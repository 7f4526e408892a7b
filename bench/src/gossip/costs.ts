// Measures the costs of gossip: processor time and bytes of five services with many keys in use, less those of the same
// services without gossip under the same load.

import { setTimeout as sleep } from "node:timers/promises";
import type { Measurement, Section } from "../report/section.ts";
import type { CostsOrder, CostsReport } from "./costs-orders.ts";
import { type Load, startLoad } from "./load-process.ts";
import { loopbackPlaces } from "./places.ts";
import { NODES } from "./scenario.ts";
import { type ServiceCounts, startServices } from "./services.ts";

interface Case {
  readonly name: string;
  readonly keys: number;
  readonly times: number;
  readonly onAll: boolean;
}

const INTERVAL_MS = 1_000;
const CASES: readonly Case[] = [
  { name: "100,000 keys, each on one node", keys: 100_000, times: 1, onAll: false },
  { name: "20,000 keys, each on all nodes", keys: 20_000, times: 1, onAll: true },
  { name: "20,000 keys, each on one node", keys: 20_000, times: 1, onAll: false },
  { name: "20,000 keys, each on one node, ten times", keys: 20_000, times: 10, onAll: false },
  { name: "4,000 keys, each on all nodes", keys: 4_000, times: 1, onAll: true },
];
/** Time until every node has seen nearly every key, and has compiled its code. */
const WARM_UP_S = 40;
const MEASURED_S = 15;
const READING_MS = 1_500;
const QUICK_S = { warmUp: 10, measured: 5 };
const LOAD_FILE = new URL("./costs-load.ts", import.meta.url);
const REQUESTS = "requests";
/** Part of the requests that must be answered in time. */
const ANSWERED = 0.95;
const BYTES = "bytes sent per key, node and second";

/** Costs per second, on average over the services. */
interface Cost {
  readonly cpu: number;
  readonly bytes: number;
  readonly messages: number;
  readonly perSecond: number;
  readonly latestMs: number;
}

/** Measures all cases. */
export async function costsSection(quick: boolean): Promise<Section> {
  const rows: Measurement[] = [];
  const lates: number[] = [];
  const failures: string[] = [];
  for (const each of CASES) {
    let local: Cost;
    let gossip: Cost;
    try {
      local = await weigh(each, "local", quick);
      gossip = await weigh(each, "gossip", quick);
    } catch (error) {
      // The largest cases overload a small machine. The other figures are still valid.
      failures.push(`**${each.name}: failed** (${(error as Error).message}).`);
      continue;
    }
    lates.push(local.latestMs, gossip.latestMs);
    rows.push({
      contender: each.name,
      unit: "%",
      values: [gossip.cpu - local.cpu],
      columns: [
        { title: "CPU of a node in all", unit: "%", value: gossip.cpu },
        { title: "without gossip", unit: "%", value: local.cpu },
        { title: REQUESTS, unit: "per second", value: gossip.perSecond },
        { title: BYTES, unit: "per request", value: gossip.bytes / each.keys },
        { title: "messages per node", unit: "per second", value: gossip.messages },
      ],
    });
  }
  return {
    title: "What gossip costs",
    how:
      `${NODES} service processes on the loopback, \`gossip.interval: ${INTERVAL_MS / 1_000}s\`, with a ` +
      "secret. Each key gets one request per second (or ten), on a random node or on all nodes, in calls of " +
      "CheckLimits. The cost of gossip is the processor time of a service, less that of a service without gossip " +
      "under the same load; in per cent of one core, mean of the nodes. Both save their counts, and have a " +
      "`maxMemory` of 256 MiB: 100,000 keys in use on five nodes exceed the default.",
    valuesTitle: "CPU for gossip",
    measurements: rows,
    remarks: [
      `The latest call was made ${Math.round(Math.max(...lates))} ms after it was due.`,
      ...failures,
    ],
  };
}

async function weigh(
  { keys, times, onAll }: Case,
  coordination: "gossip" | "local",
  quick: boolean,
): Promise<Cost> {
  const warmUp = quick ? QUICK_S.warmUp : WARM_UP_S;
  const measured = quick ? QUICK_S.measured : MEASURED_S;
  const services = await startServices({
    places: loopbackPlaces(NODES),
    coordination,
    intervalMs: INTERVAL_MS,
    // Never denies, and no key becomes as if unused during the run.
    policy: "{ limits: [{ algorithm: token-bucket, capacity: 1000000, refill: 100/h }] }",
  });
  const readAll = () => Promise.all(services.map((service) => service.counts()));
  // A late reading would move the measured time beyond the end of the load.
  const counts = async () => {
    const read = await Promise.race([readAll(), sleep(READING_MS)]);
    if (read !== undefined) return read;
    throw new Error(
      `with ${coordination}, the machine is too busy to read the metrics in ${READING_MS} ms`,
    );
  };
  let load: Load<CostsReport> | undefined;
  try {
    // The first reading takes much longer than later ones.
    await readAll();
    load = await startLoad<CostsReport>(LOAD_FILE, {
      targets: services.map(({ host, grpcPort }) => ({ host, port: grpcPort })),
      keys,
      times,
      onAll,
      seconds: warmUp + measured,
      seed: 1,
    } satisfies CostsOrder);
    await sleep(1_000 * warmUp);
    const before = await counts();
    const beganMs = performance.now();
    await sleep(1_000 * measured - 2 * READING_MS);
    const after = await counts();
    const seconds = (performance.now() - beganMs) / 1_000;
    const { answered, latestMs } = await load.report;
    const perSecond = answered / (warmUp + measured);
    const due = keys * times * (onAll ? NODES : 1);
    if (!quick && perSecond < ANSWERED * due)
      throw new Error(
        `with ${coordination}, ${Math.round(perSecond)} of ${due} requests/s were answered`,
      );
    const mean = (field: keyof ServiceCounts) => {
      const grown = after.map((count, place) => count[field] - before[place]![field]);
      return grown.reduce((sum, value) => sum + value, 0) / NODES / seconds;
    };
    return {
      cpu: mean("cpuMs") / 10,
      bytes: mean("bytes"),
      messages: mean("messages"),
      latestMs,
      perSecond,
    };
  } finally {
    load?.kill();
    await Promise.all(services.map((service) => service.kill()));
  }
}
