// Compares the services of two checkouts: their start, and unary gRPC with and without a token.

import { hash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import type { Effort } from "../benchmark.ts";
import { type Contender, startContender } from "../process/contender.ts";
import { startServiceOf } from "./start-service.ts";

const LOAD_FILE = new URL("./grpc-load.ts", import.meta.url);
const TOKEN = `tg_${"x".repeat(32)}`;
const POLICIES =
  "policies: { api: { limits: [{ algorithm: token-bucket, capacity: 1000000000, refill: 1/s }] } }\n";
const CALLER = `{ tokenHash: "sha256:${hash("sha256", TOKEN)}", permissions: check, policies: api }`;
const ACCESS = `access: { callers: { bench: ${CALLER} } }\n`;
const WARM_UP_MS = 3_000;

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
  const open: (Contender | TidegateProcess)[] = [];
  const turns: (() => Promise<void>)[] = [];
  try {
    for (const { contender, checkout, hasToken, values } of subjects) {
      const service = await startServiceOf(checkout, POLICIES + (hasToken ? ACCESS : ""));
      open.push(service);
      const load = await startContender(contender, LOAD_FILE, [
        String(service.grpcPort),
        ...(hasToken ? [TOKEN] : []),
      ]);
      open.push(load);
      await readTotals(service);
      await load.measure({ sliceMs: WARM_UP_MS });
      turns.push(async () => {
        const before = await readTotals(service);
        await load.measure({ sliceMs: 3 * sliceMs });
        const { decisions, seconds } = await readTotals(service);
        if (decisions === before.decisions) throw new Error(`${contender} decided nothing`);
        values.push((decisions - before.decisions) / (seconds - before.seconds));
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
policies: { api: { limits: [{ algorithm: token-bucket, capacity: 30000, refill: 1/d }] } }`;

/** Starts a load for many keys, and calls the service once for each. */
async function fillKeys({ grpcPort }: TidegateProcess, keys: number): Promise<Contender> {
  const file = new URL("./many-keys-load.ts", import.meta.url);
  const load = await startContender("the load", file, [String(grpcPort)]);
  while ((await load.measure({ sliceMs: 1_000, keys, fills: 1 })).sent! < keys);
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
        p99s.set(load, (await load.measure({ sliceMs: 15 * sliceMs, keys })).p99Ms!);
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
  const lines = (await (await fetch(`http://127.0.0.1:${adminPort}/metrics`)).text()).split("\n");
  const sum = (name: string) => {
    return lines
      .filter((line) => line.startsWith(name))
      .reduce((total, line) => total + Number(line.split(" ").at(-1)), 0);
  };
  return {
    decisions: sum("rate_limiter_request_total"),
    seconds: sum("process_cpu_seconds_total"),
  };
}

/** Starts the service of a checkout, and returns the milliseconds until it was ready. */
export async function measureStart(checkout: string): Promise<number> {
  const service = await startServiceOf(checkout, POLICIES, 2);
  // Not stop(): a killed process writes no compile cache.
  await service.drain();
  return service.readyMs;
}
