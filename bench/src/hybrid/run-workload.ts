// Runs one contender on one workload, with real nodes on a Redis of its own. Compares the allowed requests with the
// ideal limiter, and with the limit itself.

import type { Decision } from "tidegate";
import { startRedis } from "tidegate-test-support/redis-server";
import { HERE } from "../against/checkout.ts";
import { allowedByIdeal } from "../traffic/ideal.ts";
import { TRIAL_LIMIT, verifyTotals } from "../verify.ts";
import { type Nodes, startNodes } from "./nodes.ts";
import { type NodeReport, SOURCES } from "./orders.ts";
import { beginAccount, type RedisUse, secondsOf } from "./redis-use.ts";
import type { ContenderName, Workload } from "./workloads.ts";

/** Options of a run. */
export interface RunOptions {
  readonly contender: ContenderName;
  readonly workload: Workload;
  readonly nodes: number;
  /** Requests per second over all nodes, as scheduled. */
  readonly perSecond: number;
  readonly durationMs: number;
  /** Duration of the warm-up, which uses another policy. Afterwards the nodes wait until its debts are paid. */
  readonly warmUpMs: number;
  readonly settleMs: number;
  readonly seed: number;
  /** Path of the checkout whose library the nodes run. Default: this one. */
  readonly checkout?: string;
}

/** Results of a run. */
export interface RunResult {
  readonly requests: number;
  /** Requests per second, as sent. */
  readonly perSecond: number;
  readonly allowed: number;
  /** Units that the ideal limiter allows for the same requests. */
  readonly ideal: number;
  /** Units beyond capacity + refill × time by the clock of Redis, over all keys. */
  readonly over: number;
  readonly redis: RedisUse;
  /** Processor time of all nodes, in microseconds. */
  readonly nodeCpuUs: number;
  readonly latencyMs: readonly number[];
  readonly latenessMs: readonly number[];
  readonly bySource: Readonly<Partial<Record<Decision["source"], number>>>;
}

/** One node gets about 100 requests for a key with a small limit. */
const TRIAL = {
  workload: { title: "trial", keys: 1, zipf: 0, capacity: TRIAL_LIMIT, refillPerSecond: 1 },
  nodes: 1,
  perSecond: 500,
  durationMs: 200,
  warmUpMs: 200,
  settleMs: 0,
};

/** Runs the contender's trial, and then the workload. */
export async function runWorkload(options: RunOptions): Promise<RunResult> {
  const { requests, allowed } = await runOnce({ ...options, ...TRIAL });
  verifyTotals(options.contender, { requests, denied: requests - allowed });
  return runOnce(options);
}

/** Starts Redis and the nodes, runs the workload, and stops everything. */
async function runOnce(options: RunOptions): Promise<RunResult> {
  const { contender, workload, durationMs, warmUpMs, settleMs, seed, checkout = HERE } = options;
  const load = { perSecond: options.perSecond };
  const redis = await startRedis();
  let nodes: Nodes | undefined;
  try {
    nodes = await startNodes(options.nodes, {
      contender,
      workload,
      checkout,
      redisPort: redis.port,
    });
    await nodes.run({ policy: "warm-up", ...load, seed: seed + 1, durationMs: warmUpMs });
    await new Promise((resolve) => setTimeout(resolve, settleMs));
    const account = await beginAccount(redis.client);
    const beganAt = await secondsOf(redis.client);
    const reports = await nodes.run({ policy: "measured", ...load, seed, durationMs });
    const seconds = (await secondsOf(redis.client)) - beganAt;
    const use = await account();
    await nodes.close();
    return { ...judge(workload, reports, seconds), redis: use };
  } finally {
    await nodes?.kill();
    await redis.stop();
  }
}

function judge(
  workload: Workload,
  reports: readonly NodeReport[],
  seconds: number,
): Omit<RunResult, "redis"> {
  const allowed = new Uint32Array(workload.keys);
  const bySource: Partial<Record<Decision["source"], number>> = {};
  let requests = 0;
  let nodeCpuUs = 0;
  let lastUs = 0;
  for (const report of reports) {
    if (report.rejection !== undefined) throw new Error(`a check failed: ${report.rejection}`);
    report.outcomes.forEach((outcome, index) => {
      const source = SOURCES[outcome >> 1]!;
      bySource[source] = (bySource[source] ?? 0) + 1;
      if (outcome % 2 === 1) allowed[report.keys[index]!]! += 1;
    });
    requests += report.outcomes.length;
    nodeCpuUs += report.cpuUs;
    lastUs = Math.max(lastUs, report.askedUs.at(-1) ?? 0);
  }
  const max = Math.floor(workload.capacity + workload.refillPerSecond * seconds);
  return {
    requests,
    perSecond: (1e6 * requests) / lastUs,
    allowed: sum(allowed),
    ideal: sum(allowedByIdeal(workload, reports)),
    over: sum(allowed.map((units) => Math.max(units - max, 0))),
    nodeCpuUs,
    latencyMs: reports.flatMap(({ latencyMs }) => [...latencyMs]),
    latenessMs: reports.flatMap(({ latenessMs }) => [...latenessMs]),
    bySource,
  };
}

function sum(numbers: Uint32Array): number {
  return numbers.reduce((total, number) => total + number, 0);
}
