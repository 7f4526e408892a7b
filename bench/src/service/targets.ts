// The requests for each frontend of the service, and how the benchmarks measure them.

import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import { describeCheckout, HERE } from "../against/checkout.ts";
import { startServiceOf } from "../against/start-service.ts";
import type { Effort } from "../benchmark.ts";
import { encodeFields } from "../grpc/messages.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import type { Measurement } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { grpcLoad, httpLoad, type Load } from "./loads.ts";
import {
  CHECK_LIMIT,
  ENVOY_ONE,
  ENVOY_THREE,
  FORWARD_AUTH,
  HTTP_CHECK,
  THROTTLECRAB,
} from "./names.ts";
import { type Peer, pinServer } from "./peers.ts";

export const KEY = "user:42";
/** Capacity, and units per second. No load reaches it. */
export const LIMIT = 1_000_000;
const POLICY = `{ limits: [{ algorithm: token-bucket, capacity: ${LIMIT}, refill: ${LIMIT}/s }] }`;
export const CONFIGURATION = `
policies: { a: ${POLICY}, b: ${POLICY}, c: ${POLICY} }
forwardAuth: { web: { policy: a, key: ip } }
envoy: { domains: { edge: { descriptors: [{ key: a, policy: a }, { key: b, policy: b }, { key: c, policy: c }] } } }
`;
export const MANY = { connections: 8, streams: 32 };
export const CPU = "server CPU per request";

/** A contender: its name, its server and its load. */
export type Target = readonly [string, { readonly pid: number }, Load];

/** Returns this checkout and perhaps another one, each with the end of its contenders' names. */
export function checkoutsOf(other: string | undefined): [checkout: string, suffix: string][] {
  if (other === undefined) return [[HERE, ""]];
  return [
    [HERE, ""],
    [other, `, at ${describeCheckout(other)}`],
  ];
}

/** Starts the service of a checkout on the core of the servers. Nothing needs to be installed there. */
export async function startCheckout(checkout: string): Promise<TidegateProcess> {
  const service = await startServiceOf(checkout, CONFIGURATION);
  pinServer(service.pid);
  return service;
}

export async function checkLimitTarget(service: TidegateProcess, shape = MANY): Promise<Target> {
  const path = "/tidegate.v1.RateLimiter/CheckLimit";
  const message = encodeFields(["a", KEY]);
  return [CHECK_LIMIT, service, await grpcLoad({ port: service.grpcPort, path, message }, shape)];
}

export async function envoyTargets(service: TidegateProcess): Promise<Target[]> {
  const load = (...keys: string[]) => {
    const descriptors = keys.map((key) => encodeFields([encodeFields([key, KEY])]));
    // The descriptors repeat field 2.
    const repeated = descriptors.map((one) => Buffer.from([0x12, one.length, ...one]));
    const message = Buffer.concat([encodeFields(["edge"]), ...repeated]);
    const path = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
    return grpcLoad({ port: service.grpcPort, path, message }, MANY);
  };
  return [
    [ENVOY_ONE, service, await load("a")],
    [ENVOY_THREE, service, await load("a", "b", "c")],
  ];
}

export function httpTargets(service: TidegateProcess): Target[] {
  return [
    [HTTP_CHECK, service, httpLoad(service.httpPort, "/v1/check", { policy: "a", key: KEY })],
    [FORWARD_AUTH, service, httpLoad(service.httpPort, "/forward-auth/web")],
  ];
}

export function throttlecrabHttpTarget(crab: Peer): Target {
  const throttle = { key: KEY, max_burst: LIMIT, count_per_period: LIMIT, period: 1, quantity: 1 };
  return [THROTTLECRAB, crab, httpLoad(crab.port, "/throttle", throttle)];
}

/** Measures the targets in turn, in the other direction every other round. The first one is the comparator. */
export async function measure(targets: readonly Target[], { rounds, sliceMs }: Effort) {
  const rows = targets.map((target) => ({ target, values: [] as number[], us: [] as number[] }));
  // Time for V8 to optimize the server's code.
  for (const [, , load] of targets) await load(8 * sliceMs);
  for (let round = 0; round < rounds; round += 1) {
    for (const { target, values, us } of round % 2 === 0 ? rows : rows.toReversed()) {
      const [, { pid }, load] = target;
      const beforeMs = cpuMsOf(pid);
      const { requests, perSecond } = await load(2 * sliceMs);
      values.push(perSecond);
      us.push((1_000 * (cpuMsOf(pid) - beforeMs)) / requests);
    }
  }
  const measurements = rows.map(({ target: [contender], values, us }): Measurement => {
    const columns = [{ title: CPU, unit: "µs", value: median(us) }] as const;
    return { contender, unit: "per second", values, columns };
  });
  return { measurements, comparator: targets[0]![0], isInverse: true };
}
