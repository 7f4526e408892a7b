// Measures the time from a request to block a key until all three nodes deny it. Then kills all nodes, starts them
// again, and counts the blocks that are still in force.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import {
  restartTidegate,
  startTidegate,
  type TidegateProcess,
} from "tidegate-test-support/tidegate-process";
import type { Benchmark } from "../benchmark.ts";
import type { Measurement } from "../report/section.ts";
import { overridesSection } from "./overrides.ts";
import { OVERRIDES, POLICIES, send } from "./requests.ts";

const LOST = "lost by killing all nodes";

export const changesBenchmark: Benchmark = {
  name: "changes",
  async *run(effort) {
    const count = effort.quick ? 6 : 30;
    const directory = mkdtempSync(join(tmpdir(), "tidegate-changes-"));
    const redis = await startRedis();
    const ports = [await freePort(), await freePort(), await freePort()];
    const members = ports.map((port) => `127.0.0.1:${port}`).join(", ");
    const asPeer = (port: number) =>
      `coordination: gossip\ndata: { directory: ${directory} }\n` +
      `peers: { port: ${port}, members: [${members}], secret: the secret of this benchmark }`;
    const measurements: Measurement[] = [];
    try {
      measurements.push(
        await measure(
          "Redis",
          ports.map(() => `store: ${redis.url}`),
          count,
        ),
      );
      measurements.push(await measure("gossip", ports.map(asPeer), count));
    } finally {
      await redis.stop();
      rmSync(directory, { recursive: true });
    }
    const bounds = measurements.flatMap(({ contender }) => [
      {
        title: `${contender}: the slowest change to reach all nodes`,
        contender,
        column: "slowest",
        atMost: 1_000,
      },
      {
        title: `${contender}: changes ${LOST}`,
        contender,
        column: LOST,
        atMost: 0,
      },
    ]);
    const how = `${count} blocks, through each node in turn. From the request until all three deny the key.`;
    yield { title: "From a change to its effect on three nodes", how, measurements, bounds };
    yield await overridesSection(effort);
  },
};

async function measure(
  contender: string,
  settings: readonly string[],
  count: number,
): Promise<Measurement> {
  const files = settings.map((yaml) => `${yaml}\n${POLICIES}`);
  const keys = Array.from({ length: count }, (_, index) => `user:${index}`);
  const values: number[] = [];
  let nodes = await Promise.all(files.map((yaml) => startTidegate(yaml)));
  for (const [index, key] of keys.entries()) {
    // Otherwise each change would begin just after a poll.
    await sleep(Math.random() * 250);
    const startMs = performance.now();
    const block = { key, blocked: true, reason: "benchmark" };
    await send("PUT", nodes[index % 3]!.adminPort, OVERRIDES, block);
    await eventually(() => requireDenied(nodes, key), undefined, 10);
    values.push(performance.now() - startMs);
  }
  await Promise.all(nodes.map((node) => node.stop()));
  // The port names the folder of a node.
  nodes = await Promise.all(nodes.map(({ httpPort }, at) => restartTidegate(files[at]!, httpPort)));
  const kept = await Promise.allSettled(keys.map((key) => requireDenied(nodes, key)));
  await Promise.all(nodes.map((node) => node.stop()));
  const lost = kept.filter(({ status }) => status === "rejected").length;
  const columns = [
    { title: "slowest", unit: "ms", value: Math.max(...values) },
    { title: LOST, unit: "units", value: lost },
  ] as const;
  return { contender, unit: "ms", values, columns };
}

async function requireDenied(nodes: readonly TidegateProcess[], key: string): Promise<void> {
  for (const { httpPort } of nodes) {
    const { limitName } = await send("POST", httpPort, "/v1/check", { policy: "api", key });
    if (limitName !== "blocked") throw new Error(`${key} is not blocked`);
  }
}
