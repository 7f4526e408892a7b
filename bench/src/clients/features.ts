// The caller's processor time for a request through the middlewares of Python and Go, feature by feature. The request
// is a function call, and its handler is empty. The service counts in memory. Neither middleware has a refund option.
//
// A driver reads lines of a policy, the requests in flight and a time in milliseconds, and prints a Slice for each.
// With 0 in flight, it runs a trial instead: the handler repeats its own request, and so keeps its permit, until one
// is denied. The driver then prints how many were allowed.

import { startTidegate } from "tidegate-test-support/tidegate-process";
import type { Effort } from "../benchmark.ts";
import type { Row } from "../features/table.ts";
import { median } from "../report/statistics.ts";
import { TRIAL_LIMIT } from "../verify.ts";
import { type Driver, startDriver } from "./driver.ts";

interface Slice {
  readonly cpuUs: number;
  readonly requests: number;
  readonly denied: number;
}

const MIDDLEWARES = [
  { via: "Python, ASGI", source: "middleware.py" },
  { via: "Go, net/http", source: "go/middleware" },
];

const LOADS = [
  { input: "1 in flight", inFlight: 1 },
  { input: "32 in flight", inFlight: 32 },
];

/** The first is the plain check, with which the others are compared. */
const FEATURES = [
  { feature: "plain check", policy: "plain" },
  { feature: "denial", policy: "denial" },
  { feature: "concurrency", policy: "concurrency" },
];

const BATCHED_TARGET = { atMost: 3, of: "plain" } as const;

/** In an outage these policies allow, and a handler rejects such a decision. So no error passes for a denial. */
const policyWith = (limit: object) => ({ onStoreFailure: "allow", limits: [limit] });

const POLICIES = {
  plain: policyWith({ algorithm: "token-bucket", capacity: 1_000_000, refill: "1000000/h" }),
  denial: policyWith({ algorithm: "token-bucket", capacity: TRIAL_LIMIT, refill: "1/d" }),
  concurrency: policyWith({ algorithm: "concurrency", limit: TRIAL_LIMIT, ttl: "1m" }),
};

/** Needs `python3` and `go`, but no Python package and no Redis. */
export async function measureClientFeatures(effort: Effort): Promise<Row[]> {
  await using cleanup = new AsyncDisposableStack();
  const service = await startTidegate(JSON.stringify({ policies: POLICIES }));
  cleanup.defer(() => service.stop());

  const rows: Row[] = [];
  for (const { via, source } of MIDDLEWARES) {
    using driver = startDriver(source, [`http://127.0.0.1:${service.httpPort}`]);
    await verifyMiddleware(via, driver);
    await warmUp(driver, effort);

    for (const { input, inFlight } of LOADS) {
      const times = await measureFeatures(driver, inFlight, effort);
      for (const [index, { feature }] of FEATURES.entries()) {
        rows.push({
          feature,
          via,
          input,
          microseconds: times[index]!,
          plainMicroseconds: times[0]!,
          target: feature === "concurrency" && inFlight > 1 ? BATCHED_TARGET : undefined,
        });
      }
    }
  }
  return rows;
}

/** Throws unless each limit allows exactly its size. In a second trial, units are spent, and permits are back. */
async function verifyMiddleware(via: string, driver: Driver): Promise<void> {
  for (const [policy, expected] of [
    ["denial", TRIAL_LIMIT],
    ["denial", 0],
    ["concurrency", TRIAL_LIMIT],
    ["concurrency", TRIAL_LIMIT],
  ]) {
    const allowed = await driver.ask<number>(`${policy} 0 0`);
    if (allowed !== expected) {
      throw new Error(`${via} allowed ${allowed} requests under "${policy}", and not ${expected}`);
    }
  }
}

/** Lets V8 compile the service, and spends the units of the keys that are to be denied. */
async function warmUp(driver: Driver, { sliceMs }: Effort): Promise<void> {
  for (const { policy } of FEATURES) await driver.ask(`${policy} 32 ${2 * sliceMs}`);

  let slice: Slice;
  do slice = await driver.ask(`denial 32 ${sliceMs}`);
  while (slice.denied < slice.requests);
}

/** Returns the median time of each feature. They take turns, so that a change in the machine's load affects all. */
async function measureFeatures(
  driver: Driver,
  inFlight: number,
  { rounds, sliceMs }: Effort,
): Promise<number[]> {
  const times = FEATURES.map((): number[] => []);
  for (let round = 0; round < rounds; round += 1) {
    for (const [index, { policy }] of FEATURES.entries()) {
      const { cpuUs, requests, denied } = await driver.ask<Slice>(
        `${policy} ${inFlight} ${sliceMs}`,
      );
      const expected = policy === "denial" ? requests : 0;
      if (denied !== expected)
        throw new Error(`"${policy}" denied ${denied} of ${requests} requests`);
      times[index]!.push(cpuUs / requests);
    }
  }
  return times.map((values) => median(values));
}
