// What joinDashboard() costs an Express application on Redis.

import { get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { tokenBucket } from "tidegate";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import type { Benchmark, Effort } from "../benchmark.ts";
import { startContender } from "../process/contender.ts";
import { closedLoop } from "../process/load.ts";
import type { Measurement, Section } from "../report/section.ts";

const FILE = new URL("./application.ts", import.meta.url);
const limits = [tokenBucket({ capacity: 1_000_000, refill: "1000/s" })];
const POLICIES = JSON.stringify({ api: { limits, plans: { pro: limits }, timeout: "1s" } });

type Change = (method: string, fields: object) => Promise<void>;

export const dashboardBenchmark: Benchmark = {
  name: "dashboard",
  page: "dashboard.md",
  async *run(effort) {
    const redis = await startRedis();
    try {
      yield await throughput(redis, effort);
      yield await idle(redis, effort.quick ? 2 : 10);
      const service = await startTidegate(`store: ${redis.url}\npolicies: ${POLICIES}`);
      const change: Change = async (method, fields) => {
        const response = await fetch(
          `http://127.0.0.1:${service.adminPort}/admin/v1/policies/api/overrides`,
          {
            method,
            headers: { "content-type": "application/json" },
            body: JSON.stringify({ reason: "a benchmark", ...fields }),
          },
        );
        if (!response.ok) throw new Error(await response.text());
      };
      try {
        yield await blocks(redis, change);
        yield await plans(redis, change, effort.quick ? 5_000 : 100_000);
      } finally {
        await service.stop();
      }
    } finally {
      await redis.stop();
    }
  },
};

async function start({ url }: RedisServer, joins: boolean, connection = "url") {
  const application = await startContender("Express", FILE, [url, POLICIES, connection]);
  const { port } = await application.measure(joins ? { step: "join" } : {});
  const send = (index: number) =>
    new Promise((resolve, reject) => {
      get(`http://127.0.0.1:${port}/${index % 10_000}`, (response) => {
        if (response.statusCode !== 200) reject(new Error(`status ${response.statusCode}`));
        response.resume().on("end", resolve);
      }).on("error", reject);
    });
  return { ...application, send };
}

async function throughput(
  redis: RedisServer,
  { rounds, sliceMs, quick }: Effort,
): Promise<Section> {
  const measurements = ["plain", "joined"].map((contender) => ({
    contender,
    unit: "per second" as const,
    values: [] as number[],
  }));
  for (let starts = quick ? 1 : 3; starts > 0; starts -= 1) {
    const both = [await start(redis, false), await start(redis, true)];
    for (const { send } of both) await closedLoop(send, 64, 4 * sliceMs);
    for (let round = 0; round < rounds; round += 1)
      for (const [index, { send }] of both.entries())
        measurements[index]!.values.push(await closedLoop(send, 64, sliceMs));
    for (const { stop } of both) await stop();
  }
  const how = "Express with an empty handler, one Redis, 10,000 keys and 64 requests in flight.";
  return { title: "Requests a second", how, measurements, comparator: "plain" };
}

async function idle(redis: RedisServer, seconds: number): Promise<Section> {
  const application = await start(redis, true);
  const monitor = await redis.client.monitor();
  let calls = 0;
  monitor.on("monitor", (_time, _args, source) => (calls += source === "lua" ? 0 : 1));
  const measurements: Measurement[] = [];
  for (const contender of ["without a viewer", "with a viewer"]) {
    calls = 0;
    await sleep(1_000 * seconds);
    measurements.push({ contender, unit: "commands", values: [calls / seconds] });
    await redis.client.set("tidegate:{admin}:watched", 1, "EX", seconds);
  }
  monitor.disconnect();
  await application.stop();
  return { title: "An idle process", how: "Its calls to Redis in a second.", measurements };
}

async function blocks(redis: RedisServer, change: Change): Promise<Section> {
  const application = await start(redis, true);
  const values: number[] = [];
  while (values.length < 15) {
    const key = `attacker:${values.length}`;
    await sleep(17 * values.length);
    const [{ ms }] = await Promise.all([
      application.measure({ step: "block", key }),
      change("PUT", { key, blocked: true }),
    ]);
    values.push(ms!);
  }
  await application.stop();
  const how = "From the request to the admin API until the application obeys.";
  return {
    title: "A block arrives",
    how,
    measurements: [{ contender: "joined", unit: "ms", values }],
  };
}

async function plans(redis: RedisServer, change: Change, count: number): Promise<Section> {
  for (let from = 0; from < count; from += 1_000)
    await change("PATCH", {
      set: Array.from({ length: 1_000 }, (_, index) => ({
        key: `customer:${from + index}`,
        plan: "pro",
      })),
    });
  const measurements: Measurement[] = [];
  for (const connection of ["url", "client"]) {
    const { measure, send, stop } = await start(redis, false, connection);
    await closedLoop(send, 4, 500);
    const before = await measure({ step: "heap" });
    let joinMs: number | undefined;
    const joined = measure({ step: "join" }).then(({ ms }) => (joinMs = ms));
    const waits: number[] = [];
    while (joinMs === undefined) {
      const startMs = performance.now();
      await send(waits.length);
      waits.push(performance.now() - startMs);
      await Promise.race([joined, sleep(5)]);
    }
    waits.sort((a, b) => a - b);
    const columns = [
      {
        title: "more heap",
        unit: "bytes",
        value: (await measure({ step: "heap" })).bytes! - before.bytes!,
      },
      { title: "median request", unit: "ms", value: waits[waits.length >> 1]! },
      { title: "slowest request", unit: "ms", value: waits.at(-1)! },
    ] as const;
    measurements.push({
      contender: `redisStore({ ${connection} })`,
      unit: "ms",
      values: [joinMs],
      columns,
    });
    await stop();
  }
  const how = `The time of joinDashboard() with ${count.toLocaleString("en")} plans, while requests arrive.`;
  return { title: "Loading many plans", how, measurements };
}
