// Measures the frontends of the service beside other services: requests per second on one core, and the processor time
// of one request.

import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import type { Benchmark, Effort } from "../benchmark.ts";
import type { Section } from "../report/section.ts";
import { answerService } from "./answers.ts";
import type { Limit } from "./limits.ts";
import { measure } from "./measure.ts";
import { ENVOY_ONE, ENVOY_RATELIMIT, THROTTLE, THROTTLECRAB } from "./names.ts";
import { pinServer } from "./peers.ts";
import { type Concurrency, respRequest } from "./requests.ts";
import {
  asService,
  configurationOf,
  type Peer,
  type Service,
  startEnvoyRatelimit,
  startGubernator,
  startThrottlecrab,
} from "./servers.ts";
import {
  batchTarget,
  checkLimitTarget,
  envoyTarget,
  envoyTargets,
  gubernatorTarget,
  httpTargets,
  MANY,
  type Target,
  throttlecrabGrpcTarget,
  throttlecrabHttpTarget,
} from "./targets.ts";

const ONE: Concurrency = { connections: 1, streams: 1 };

export const serviceBenchmark: Benchmark = {
  name: "service",
  async *run(effort) {
    const servers: { stop(): Promise<void> }[] = [];
    const keep = <Started extends (typeof servers)[number]>(server: Started) => {
      servers.push(server);
      return server;
    };
    try {
      const respPort = await freePort();
      const resp = `resp: { port: ${respPort}, throttlePolicy: second }`;
      const service = keep(await startOnOneCore(configurationOf() + resp));

      const crab = keep(await startThrottlecrab("grpc"));
      yield* grpcSections({ service, crab, gubernator: keep(await startGubernator()) }, effort);

      const onRedis = keep(await startOnOneCore(configurationOf(keep(await startRedis()))));
      const envoy = keep(await startEnvoyRatelimit(keep(await startRedis()), { isPinned: true }));
      yield await redisSection(onRedis, envoy, effort);

      yield await httpSection(service, keep(await startThrottlecrab("http")), effort);
      const ours = { ...service, port: respPort };
      yield* respSections(ours, keep(await startThrottlecrab("redis")), effort);
    } finally {
      for (const server of servers.toReversed()) await server.stop();
    }
  },
  answer: answerService,
};

async function startOnOneCore(yaml: string): Promise<Service> {
  const service = await startTidegate(yaml);
  pinServer(service.pid);
  return asService(service);
}

async function* grpcSections(
  { service, crab, gubernator }: { service: Service; crab: Peer; gubernator: Peer },
  effort: Effort,
): AsyncIterable<Section> {
  const checks = (concurrency: Concurrency): Target[] => [
    checkLimitTarget(service, concurrency),
    throttlecrabGrpcTarget(crab, concurrency),
    gubernatorTarget(gubernator, concurrency),
  ];
  yield {
    title: "Service over gRPC",
    how:
      "Calls a second under heavy load. More is better. h2load repeats one call, 32 at once on each of 8 " +
      "connections. The Envoy rows use Envoy's rate limit API. In the last row, each call checks 100 keys, " +
      "and each connection has 2 calls in flight.",
    ...(await measure([...checks(MANY), ...envoyTargets(service), batchTarget(service)], effort)),
  };
  yield {
    title: "Service over gRPC, one call at a time",
    how:
      "Calls a second on one connection, if each call waits for the answer to the previous one. More is " +
      "better.",
    ...(await measure(checks(ONE), effort)),
  };
}

async function redisSection(service: Service, envoy: Peer, effort: Effort): Promise<Section> {
  const targets = [
    envoyTarget(ENVOY_ONE, { ...service, port: service.grpcPort }),
    envoyTarget(ENVOY_RATELIMIT, envoy),
    checkLimitTarget(service),
  ];
  return {
    title: "Service over gRPC, with Redis",
    how:
      "Calls a second under the same heavy load, if each server counts in a Redis of its own. More is better. " +
      "The first two rows get the same call of Envoy's rate limit API. Redis may run on either core, and its " +
      "processor time is not included.",
    ...(await measure(targets, effort)),
  };
}

async function httpSection(service: Service, crab: Peer, effort: Effort): Promise<Section> {
  const targets = [...httpTargets(service), throttlecrabHttpTarget(crab)];
  return {
    title: "Service over HTTP",
    how: "Requests a second, while h2load repeats one request on 32 connections of HTTP/1.1. More is better.",
    ...(await measure(targets, effort)),
  };
}

async function* respSections(ours: Peer, crab: Peer, effort: Effort): AsyncIterable<Section> {
  // The bucket has the limit's units, and refills one a second.
  const throttle = ({ name, units }: Limit) => `THROTTLE ${name}:__rand_int__ ${units} 60 60 1`;
  const targets = (pipeline: number): Target[] => [
    {
      name: THROTTLE,
      server: ours,
      request: (limit) =>
        respRequest({ port: ours.port, command: `CL.${throttle(limit)}`, allowed: 0 }, pipeline),
    },
    {
      name: THROTTLECRAB,
      server: crab,
      request: (limit) =>
        respRequest({ port: crab.port, command: throttle(limit), allowed: 1 }, pipeline),
    },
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
