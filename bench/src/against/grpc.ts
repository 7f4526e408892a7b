// Compares the services of two checkouts: their start, and unary gRPC with and without a token.

import { hash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import type { Effort } from "../benchmark.ts";
import { type Contender, startContender } from "../process/contender.ts";
import { AMPLE, SCARCE, tokenBucketOf } from "../service/limits.ts";
import { prepareLoad, verify } from "../service/measure.ts";
import { asService, sumMetric } from "../service/servers.ts";
import { checkLimitTarget } from "../service/targets.ts";
import { startServiceOf } from "./start-service.ts";

const MANY_KEYS_FILE = new URL("./many-keys-load.ts", import.meta.url);
const CONCURRENCY = { connections: 4, streams: 32 };
const TOKEN = `tg_${"x".repeat(32)}`;
const POLICIES = policiesWith(tokenBucketOf(AMPLE));
const TOKEN_HASH = `sha256:${hash("sha256", TOKEN)}`;
const CALLER = `{ tokenHash: "${TOKEN_HASH}", permissions: check, policies: [${AMPLE.name}, ${SCARCE.name}] }`;
const ACCESS = `access: { callers: { bench: ${CALLER} } }\n`;
const WARM_UP_MS = 3_000;

/** Returns the policy of the timed calls, with this limit, and the scarce policy. */
function policiesWith(limit: object): string {
  const policies = {
    [AMPLE.name]: { limits: [limit] },
    [SCARCE.name]: { limits: [tokenBucketOf(SCARCE)] },
  };
  return `policies: ${JSON.stringify(policies)}\n`;
}

/** A service to measure. */
export interface GrpcSubject {
  readonly contender: string;
  readonly checkout: string;
  readonly hasToken?: boolean;
  /** Receives the decisions per second of the service's processor time. */
  readonly values: number[];
}

/** Starts all services, and measures them in turn. */
export async function measureGrpc(
  subjects: readonly GrpcSubject[],
  { rounds, sliceMs }: Effort,
): Promise<void> {
  const open: TidegateProcess[] = [];
  const turns: (() => Promise<void>)[] = [];
  try {
    for (const { contender, checkout, hasToken, values } of subjects) {
      const service = await startServiceOf(checkout, POLICIES + (hasToken ? ACCESS : ""));
      open.push(service);
      const target = checkLimitTarget(
        asService(service),
        CONCURRENCY,
        hasToken ? TOKEN : undefined,
      );
      const load = await prepareLoad({ ...target, name: contender }, WARM_UP_MS);
      turns.push(async () => {
        const { cpuUs } = await load(3 * sliceMs);
        values.push(1_000_000 / cpuUs);
      });
    }
    for (let round = 0; round < rounds; round += 1) {
      for (const turn of round % 2 === 0 ? turns : turns.toReversed()) await turn();
    }
  } finally {
    for (const one of open.toReversed()) await one.stop();
  }
}

/** No key is denied, and none expires. */
const MANY_KEYS_POLICIES = `maxMemory: 256MiB
${policiesWith({ algorithm: "token-bucket", capacity: 30_000, refill: "1/d" })}`;

/** Starts a load for many keys, which first checks each key once. */
async function fillKeys(service: TidegateProcess, keys: number): Promise<Contender> {
  await verify(checkLimitTarget(asService(service)));
  const args = [String(service.grpcPort), String(keys)];
  const load = await startContender("the load", MANY_KEYS_FILE, args);
  await load.measure({ sliceMs: WARM_UP_MS, isWarmUp: true });
  return load;
}

/** Like measureGrpc(), with many keys in use. Each subject gets one figure, so that rare work counts in full. */
export async function measureManyKeys(
  subjects: readonly GrpcSubject[],
  keys: number,
  { rounds, sliceMs }: Effort,
): Promise<{ p99Ms: number; startMs: number }[]> {
  const directory = mkdtempSync(join(tmpdir(), "tidegate-counts-"));
  const yaml = `data: { directory: ${directory} }\n${MANY_KEYS_POLICIES}`;
  const p99s = new Map<Contender, number>();
  const services: TidegateProcess[] = [];
  const loads: Contender[] = [];
  try {
    for (const { checkout } of subjects) {
      services.push(await startServiceOf(checkout, yaml));
      loads.push(await fillKeys(services.at(-1)!, keys));
    }
    const before = await Promise.all(services.map(readTotals));
    for (let round = 0; round < rounds; round += 1)
      for (const load of round % 2 === 0 ? loads : loads.toReversed())
        p99s.set(load, (await load.measure({ sliceMs: 15 * sliceMs })).p99Ms!);
    for (const [at, { values }] of subjects.entries()) {
      const { decisions, seconds } = await readTotals(services[at]!);
      values.push((decisions - before[at]!.decisions) / (seconds - before[at]!.seconds));
    }
    const times = [];
    for (const [at, { checkout }] of subjects.entries()) {
      // The first start ends with a snapshot, so that the second reads each key once.
      for (let start = 0; start < 2; start += 1) {
        await services[at]!.drain();
        services[at] = await startServiceOf(checkout, yaml, 20, services[at]!.httpPort);
      }
      times.push({ p99Ms: p99s.get(loads[at]!)!, startMs: services[at]!.readyMs });
      await services[at]!.stop();
    }
    return times;
  } finally {
    for (const one of [...loads, ...services]) await one.stop();
    rmSync(directory, { recursive: true });
  }
}

/** Returns a service's decisions and its processor time so far. */
async function readTotals({ adminPort }: TidegateProcess) {
  return {
    decisions: await sumMetric(adminPort, /^rate_limiter_request_total/),
    seconds: await sumMetric(adminPort, /^process_cpu_seconds_total/),
  };
}

/** Starts the service of a checkout, and returns the milliseconds until it was ready. */
export async function measureStart(checkout: string): Promise<number> {
  const service = await startServiceOf(checkout, POLICIES, 2);
  // Not stop(): a killed process writes no compile cache.
  await verify(checkLimitTarget(asService(service))).finally(service.drain);
  return service.readyMs;
}
