// Measures the doors of the service beside other services: requests per second on one core, and the processor time of
// one request.

import { freePort } from "../../../test/support/free-port.ts";
import { startTidegate, type TidegateProcess } from "../../../test/support/tidegate-process.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { encodeBatch, encodeFields } from "../grpc/messages.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import type { Goal, Measurement, Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { answerService } from "./answers.ts";
import { grpcLoad, httpLoad, type Load, respLoad } from "./loads.ts";
import * as names from "./names.ts";
import { type Peer, pinServer, startGubernator, startThrottlecrab } from "./peers.ts";

const { CHECK_LIMIT, ENVOY_ONE, ENVOY_THREE, GATE, HTTP_CHECK, THROTTLE, THROTTLECRAB } = names;
const KEY = "user:42";
/** Capacity, and units per second. No load reaches it. */
const LIMIT = 1_000_000;
const POLICY = `{ limits: [{ algorithm: token-bucket, capacity: ${LIMIT}, refill: ${LIMIT}/s }] }`;
const CONFIGURATION = `
policies: { a: ${POLICY}, b: ${POLICY}, c: ${POLICY} }
gates: { web: { policy: a, key: address } }
envoy: { domains: { edge: { descriptors: [{ key: a, policy: a }, { key: b, policy: b }, { key: c, policy: c }] } } }
`;
const MANY = { connections: 8, streams: 32 };
const ONE = { connections: 1, streams: 1 };
const CPU = "server CPU per request";

/** A contender: its name, its server and its load. */
type Target = readonly [string, { readonly pid: number }, Load];

export const serviceBenchmark: Benchmark = {
  name: "service",
  async *run(effort) {
    const respPort = await freePort();
    const service = await startTidegate(
      `${CONFIGURATION}resp: { port: ${respPort}, throttlePolicy: b }`,
    );
    const peers: Peer[] = [];
    const keep = (peer: Peer) => {
      peers.push(peer);
      return peer;
    };
    try {
      pinServer(service.pid);
      const crab = keep(await startThrottlecrab("grpc"));
      yield* grpcSections({ service, crab, gubernator: keep(await startGubernator()) }, effort);
      yield await httpSection(service, keep(await startThrottlecrab("http")), effort);
      const ours = { ...service, port: respPort };
      yield* respSections(ours, keep(await startThrottlecrab("redis")), effort);
    } finally {
      await Promise.all([service, ...peers].map((server) => server.stop()));
    }
  },
  answer: answerService,
};

async function* grpcSections(
  { service, crab, gubernator }: { service: TidegateProcess; crab: Peer; gubernator: Peer },
  effort: Effort,
): AsyncIterable<Section> {
  const ours = (path: string, message: Buffer, shape = MANY) => {
    return grpcLoad({ port: service.grpcPort, path, message }, shape);
  };
  const checks = async (shape: typeof MANY): Promise<Target[]> => {
    const check = await ours(
      "/tidegate.v1.RateLimiter/CheckLimit",
      encodeFields(["a", KEY]),
      shape,
    );
    // key, max_burst, count_per_period, period in seconds, quantity
    const throttle = encodeFields([KEY, LIMIT, LIMIT, 1, 1]);
    // name, unique_key, hits, limit, duration in milliseconds
    const limits = encodeFields([encodeFields(["a", KEY, 1, LIMIT, 1_000])]);
    const theirs = (port: number, path: string, message: Buffer) => {
      return grpcLoad({ port, path, message }, shape);
    };
    return [
      [CHECK_LIMIT, service, check],
      [THROTTLECRAB, crab, await theirs(crab.port, "/throttlecrab.RateLimiter/Throttle", throttle)],
      [
        names.GUBERNATOR,
        gubernator,
        await theirs(gubernator.port, "/pb.gubernator.V1/GetRateLimits", limits),
      ],
    ];
  };
  const envoy = (...keys: string[]) => {
    const descriptors = keys.map((key) => encodeFields([encodeFields([key, KEY])]));
    // The descriptors repeat field 2.
    const repeated = descriptors.map((one) => Buffer.from([0x12, one.length, ...one]));
    const message = Buffer.concat([encodeFields(["edge"]), ...repeated]);
    return ours("/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit", message);
  };
  const batch = encodeBatch(
    "c",
    Array.from({ length: 100 }, (_, index) => `user:${index}`),
  );
  const batches = await ours("/tidegate.v1.RateLimiter/CheckLimits", batch, {
    ...MANY,
    streams: 2,
  });
  const targets: Target[] = [
    ...(await checks(MANY)),
    [ENVOY_ONE, service, await envoy("a")],
    [ENVOY_THREE, service, await envoy("a", "b", "c")],
    ["Tidegate, CheckLimits with 100 keys", service, batches],
  ];
  yield {
    title: "Service over gRPC",
    how:
      "h2load repeats one call, 32 at once on each of 8 connections; for CheckLimits 2 at once. All servers decide " +
      "in memory and admit. A server has one core, and the load generator another.",
    ...(await measure(targets, effort)),
    goals: [
      cpuGoal("Envoy, one descriptor ÷ `CheckLimit`", [ENVOY_ONE, CHECK_LIMIT], 1.4),
      cpuGoal("Envoy, three descriptors ÷ `CheckLimit`", [ENVOY_THREE, CHECK_LIMIT], 2.5),
    ],
  };
  yield {
    title: "Service over gRPC, one call at a time",
    how: "The same on one connection, each call after the answer to the one before.",
    ...(await measure(await checks(ONE), effort)),
  };
}

async function httpSection(service: TidegateProcess, crab: Peer, effort: Effort): Promise<Section> {
  const throttle = { key: KEY, max_burst: LIMIT, count_per_period: LIMIT, period: 1, quantity: 1 };
  const targets: Target[] = [
    [HTTP_CHECK, service, httpLoad(service.httpPort, "/v1/check", { policy: "a", key: KEY })],
    [GATE, service, httpLoad(service.httpPort, "/gate/web")],
    [THROTTLECRAB, crab, httpLoad(crab.port, "/throttle", throttle)],
  ];
  return {
    title: "Service over HTTP",
    how: "h2load repeats one request on 32 connections of HTTP/1.1. The cores are as for gRPC.",
    ...(await measure(targets, effort)),
    goals: [
      cpuGoal("HTTP `/v1/check` ÷ throttlecrab", [HTTP_CHECK, THROTTLECRAB], 1.3),
      cpuGoal("HTTP gate ÷ throttlecrab", [GATE, THROTTLECRAB], 1.2),
    ],
  };
}

async function* respSections(ours: Peer, crab: Peer, effort: Effort): AsyncIterable<Section> {
  const throttle = `THROTTLE user:__rand_int__ ${LIMIT} 60 60 1`;
  const targets = (pipeline: number): Target[] => [
    [THROTTLE, ours, respLoad(ours.port, `CL.${throttle}`, pipeline)],
    [THROTTLECRAB, crab, respLoad(crab.port, throttle, pipeline)],
  ];
  yield {
    title: "Service over the Redis protocol",
    how: "redis-benchmark with 64 connections and 10,000 keys, without pipelines. The cores are as for gRPC.",
    ...(await measure(targets(1), effort)),
  };
  yield {
    title: "Service over the Redis protocol, in pipelines",
    how:
      "The same in pipelines of 16. throttlecrab writes each reply on its own, without TCP_NODELAY. So its pipelines " +
      "wait for delayed acknowledgements of TCP, and the ratio does not compare processor time.",
    ...(await measure(targets(16), effort)),
  };
}

function cpuGoal(title: string, [contender, against]: [string, string], atMost: number): Goal {
  return { title, contender, against, column: CPU, atMost };
}

/** Measures the targets in turn, in the other direction every other round. The first one is the comparator. */
async function measure(targets: readonly Target[], { rounds, sliceMs }: Effort) {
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
