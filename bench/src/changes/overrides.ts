// Gives a service 100,000 overrides, from a file or at run time, and measures how long its work on them delays checks.

import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import type { Effort } from "../benchmark.ts";
import { unpackService } from "../process/packed-service.ts";
import { count } from "../report/figures.ts";
import type { Measurement, Section } from "../report/section.ts";
import { OVERRIDES, send } from "./requests.ts";

const FULL_SIZE = 100_000;
const BATCH = 1_000;
const MEMORY = "most memory";
const WORK = ["idle", "all overrides", "a block", "a changed policy", "search and export"] as const;

const daily = (limit: number) => [
  { algorithm: "calendar-window", limit, per: "day", timeZone: "Europe/Berlin" },
];
const POLICY = { limits: daily(1_000_000_000), plans: { free: daily(100), pro: daily(10_000) } };

/** A way to keep overrides. */
interface Keeper {
  readonly name: string;
  /** Of each node. */
  readonly settings: readonly string[];
  /** The path of the `overridesFile`, if there is one. */
  readonly csv?: string;
}

export async function overridesSection({ quick }: Effort): Promise<Section> {
  const size = quick ? 2_000 : FULL_SIZE;
  const directory = mkdtempSync(join(tmpdir(), "tidegate-overrides-"));
  const redis = await startRedis();
  const ports = [await freePort(), await freePort()];
  const members = ports.map((port) => `127.0.0.1:${port}`).join(", ");
  const asPeer = (port: number) =>
    `coordination: gossip\npeers: { port: ${port}, members: [${members}], secret: the secret of this benchmark }`;
  const keepers: Keeper[] = [
    { name: "from an overridesFile", settings: [""], csv: join(directory, "customers.csv") },
    { name: "at run time, in SQLite", settings: [""] },
    { name: "at run time, in Redis", settings: [`store: ${redis.url}`, `store: ${redis.url}`] },
    { name: "at run time, by gossip", settings: ports.map(asPeer) },
  ];
  const { command, remove } = await unpackService();
  const measurements: Measurement[] = [];
  try {
    for (const keeper of keepers) measurements.push(await measure(keeper, size, command));
  } finally {
    remove();
    await redis.stop();
    rmSync(directory, { recursive: true });
  }
  const how =
    `In the packed service, ${count(size)} keys get a plan with a calendar window: ` +
    "by an edit of a file that had as many, or in batches of " +
    `${count(BATCH)}. With Redis and gossip there are two nodes. Meanwhile a client sends one check after another ` +
    "to the node that gets the changes. The columns have its slowest answer; `idle` is the noise of the machine.";
  return {
    title: "Many overrides",
    how,
    valuesTitle: "overrides on each node",
    measurements,
  };
}

async function measure(
  { name, settings, csv }: Keeper,
  size: number,
  command: string,
): Promise<Measurement> {
  const keys = Array.from({ length: size }, (_, index) => `customer:${1_000_000 + index}`);
  const writeCsv = (plan: string) => {
    writeFileSync(
      `${csv}.new`,
      `key,plan,until\n${keys.map((key) => `${key},${plan},\n`).join("")}`,
    );
    renameSync(`${csv}.new`, csv!);
  };
  if (csv !== undefined) writeCsv("free");
  const policies = JSON.stringify({ api: { ...POLICY, overridesFile: csv } });
  const nodes = await Promise.all(
    settings.map((one) => startTidegate(`${one}\npolicies: ${policies}`, 20, command)),
  );
  const [{ adminPort, httpPort }] = nodes as [TidegateProcess];
  const get = (port: number, path: string) => fetch(`http://127.0.0.1:${port}${path}`);
  const totalOf = async (node: TidegateProcess, query: string) =>
    ((await (await get(node.adminPort, `${OVERRIDES}?${query}`)).json()) as { total: number })
      .total;
  const reason = "benchmark";
  const work: Record<(typeof WORK)[number], () => Promise<unknown>> = {
    idle: () => sleep(size / 25),
    async "all overrides"() {
      if (csv !== undefined) writeCsv("pro");
      for (let from = 0; csv === undefined && from < size; from += BATCH) {
        const set = keys.slice(from, from + BATCH).map((key) => ({ key, plan: "pro" }));
        await send("PATCH", adminPort, OVERRIDES, { set, reason });
      }
      await untilAllHave(nodes, keys.at(-1)!, 10_000);
    },
    async "a block"() {
      await send("PUT", adminPort, OVERRIDES, { key: "intruder", blocked: true, reason });
      await untilAllHave(nodes, "intruder", 0);
    },
    async "a changed policy"() {
      const definition = { ...POLICY, plans: { ...POLICY.plans, pro: daily(20_000) } };
      await send("PUT", adminPort, "/admin/v1/policies/api", { definition, reason });
      await untilAllHave(nodes, keys[0]!, 20_000);
    },
    async "search and export"() {
      const paths = [
        "/admin/v1/changes?search=42",
        "/admin/v1/policies?format=yaml",
        `${OVERRIDES}?format=csv`,
      ];
      for (const path of [`${OVERRIDES}?search=42`, ...paths])
        await (await get(adminPort, path)).arrayBuffer();
    },
  };
  const probe = new Worker(new URL("./probe.ts", import.meta.url), { workerData: httpPort });
  const slowest = () =>
    new Promise<number>((resolve) => probe.once("message", resolve).postMessage(""));
  try {
    await sleep(size / 100);
    await slowest();
    const columns: NonNullable<Measurement["columns"]>[number][] = [];
    for (const title of WORK) {
      await work[title]();
      columns.push({ title, unit: "ms", value: await slowest() });
    }
    const totals = await Promise.all(nodes.map((node) => totalOf(node, "search=pro")));
    columns.push({ title: MEMORY, unit: "bytes", value: Math.max(...nodes.map(peakBytes)) });
    return { contender: name, unit: "units", values: [Math.min(...totals)], columns };
  } finally {
    await probe.terminate();
    await Promise.all(nodes.map((node) => node.stop()));
  }
}

function untilAllHave(
  nodes: readonly TidegateProcess[],
  key: string,
  limit: number,
): Promise<void> {
  const peek = async () => {
    for (const { httpPort } of nodes) {
      const answer = await send("POST", httpPort, "/v1/check", { policy: "api", key, cost: 0 });
      if (answer.limit !== limit) throw new Error(`${key} has the limit ${answer.limit}`);
    }
  };
  return eventually(peek, 60_000, 100);
}

/** Returns the highest resident size that a process has had. It needs Linux. */
function peakBytes({ pid }: TidegateProcess): number {
  return 1_024 * Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]);
}
