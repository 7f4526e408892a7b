// Measures the frontends of the service beside other services: requests per second on one core, and the processor time
// of one request.

import { freePort } from "tidegate-test-support/free-port";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import type { Benchmark, Effort } from "../benchmark.ts";
import { encodeBatch, encodeFields } from "../grpc/messages.ts";
import type { Section } from "../report/section.ts";
import { answerService } from "./answers.ts";
import { grpcLoad, respLoad } from "./loads.ts";
import { GUBERNATOR, THROTTLE, THROTTLECRAB } from "./names.ts";
import { type Peer, pinServer, startGubernator, startThrottlecrab } from "./peers.ts";
import {
  CONFIGURATION,
  checkLimitTarget,
  envoyTargets,
  httpTargets,
  KEY,
  LIMIT,
  MANY,
  measure,
  type Target,
  throttlecrabHttpTarget,
} from "./targets.ts";

const ONE = { connections: 1, streams: 1 };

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
  const checks = async (shape: typeof MANY): Promise<Target[]> => {
    // key, max_burst, count_per_period, period in seconds, quantity
    const throttle = encodeFields([KEY, LIMIT, LIMIT, 1, 1]);
    // name, unique_key, hits, limit, duration in milliseconds
    const limits = encodeFields([encodeFields(["a", KEY, 1, LIMIT, 1_000])]);
    const theirs = (port: number, path: string, message: Buffer) => {
      return grpcLoad({ port, path, message }, shape);
    };
    return [
      await checkLimitTarget(service, shape),
      [THROTTLECRAB, crab, await theirs(crab.port, "/throttlecrab.RateLimiter/Throttle", throttle)],
      [
        GUBERNATOR,
        gubernator,
        await theirs(gubernator.port, "/pb.gubernator.V1/GetRateLimits", limits),
      ],
    ];
  };
  const batch = encodeBatch(
    "c",
    Array.from({ length: 100 }, (_, index) => `user:${index}`),
  );
  const batches = await grpcLoad(
    { port: service.grpcPort, path: "/tidegate.v1.RateLimiter/CheckLimits", message: batch },
    { ...MANY, streams: 2 },
  );
  const targets: Target[] = [
    ...(await checks(MANY)),
    ...(await envoyTargets(service)),
    ["Tidegate, CheckLimits with 100 keys", service, batches],
  ];
  yield {
    title: "Service over gRPC",
    how:
      "Calls a second under heavy load. More is better. h2load repeats one call, 32 at once on each of 8 " +
      "connections. The Envoy rows use Envoy's rate limit API. In the last row, each call checks 100 keys, " +
      "and each connection has 2 calls in flight.",
    ...(await measure(targets, effort)),
  };
  yield {
    title: "Service over gRPC, one call at a time",
    how:
      "Calls a second on one connection, if each call waits for the answer to the previous one. More is " +
      "better.",
    ...(await measure(await checks(ONE), effort)),
  };
}

async function httpSection(service: TidegateProcess, crab: Peer, effort: Effort): Promise<Section> {
  const targets = [...httpTargets(service), throttlecrabHttpTarget(crab)];
  return {
    title: "Service over HTTP",
    how: "Requests a second, while h2load repeats one request on 32 connections of HTTP/1.1. More is better.",
    ...(await measure(targets, effort)),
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
    how:
      "Commands a second from redis-benchmark, with 64 connections, 10,000 keys and no pipelines. More is " +
      "better.",
    ...(await measure(targets(1), effort)),
  };
  yield {
    title: "Service over the Redis protocol, in pipelines",
    how:
      "Commands a second in pipelines of 16. More is better. throttlecrab writes each reply separately and " +
      "without `TCP_NODELAY`, so it spends much of this test waiting for TCP acknowledgements. The last " +
      "column is therefore the fairer comparison.",
    ...(await measure(targets(16), effort)),
  };
}
