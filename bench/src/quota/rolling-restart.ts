// Three real Envoys share a limit through the quota service, and are replaced one after the other.

import { setTimeout as sleep } from "node:timers/promises";
import { startQuotaEnvoy } from "../../../test/outside/proxies/quota-envoy.ts";
import type { Benchmark } from "../benchmark.ts";
import { sendAtRandom, startQuotaNodes } from "./real-envoys.ts";

const RATE = 100;
const DEMAND = 0.8;
const FIRST_SECOND = 12;
const EVERY_SECONDS = 10;
const END_SECOND = FIRST_SECOND + 2 * EVERY_SECONDS + 15;
const CONTENDER = "3 real Envoys, 100/s";
const MAX = "most allowed in 5 s ÷ limit";

export const quotaRestartBenchmark: Benchmark = {
  name: "quota-restart",
  page: "quota.md",
  async run() {
    const { denied, max } = await measure();
    const how =
      `One key at ${DEMAND} × the limit, on two nodes with Redis. Every ${EVERY_SECONDS} s an Envoy is killed, and a ` +
      "new one starts. The figures cover the 35 s from the first kill.";
    const columns = [{ title: MAX, unit: "of ideal", value: max } as const];
    return [
      {
        title: "A rolling restart of the Envoys",
        how,
        valuesTitle: "denied",
        measurements: [{ contender: CONTENDER, unit: "%", values: [100 * denied], columns }],
      },
    ];
  },
};

async function measure(): Promise<{ denied: number; max: number }> {
  const { redis, nodes } = await startQuotaNodes(RATE);
  const ports = nodes.map(({ grpcPort }) => grpcPort);
  const start = (index: number) => startQuotaEnvoy(index % 2 === 0 ? ports : ports.toReversed());
  const envoys = await Promise.all([0, 1, 2].map(start));
  const allowed = new Array<number>(END_SECOND).fill(0);
  const counts = { all: 0, denied: 0 };
  const send = async (second: number) => {
    // A request fails if its Envoy is killed under it.
    const response = await fetch(envoys[Math.floor(Math.random() * envoys.length)]!.url).catch(
      () => undefined,
    );
    if (response === undefined || second < FIRST_SECOND) return;
    counts.all += 1;
    if (response.ok) allowed[Math.floor(second)]! += 1;
    else counts.denied += 1;
  };
  const replace = async (index: number) => {
    await sleep(1_000 * (FIRST_SECOND + index * EVERY_SECONDS));
    await envoys.shift()!.stop();
    envoys.push(await start(index));
  };
  try {
    await Promise.all([sendAtRandom(DEMAND * RATE, END_SECOND, send), ...[0, 1, 2].map(replace)]);
  } finally {
    await Promise.all([...envoys, ...nodes, redis].map((one) => one.stop()));
  }
  const sums = allowed.map((_, at) => allowed.slice(at, at + 5).reduce((a, b) => a + b));
  return { denied: counts.denied / counts.all, max: Math.max(...sums) / (5 * RATE) };
}
