// The questions about the frontends of the service, for docs/benchmarks.md.

import type { Answer } from "../benchmark.ts";
import { barOf, showGain } from "../report/figures.ts";
import { ratio, type Section } from "../report/section.ts";
import {
  CHECK_LIMIT,
  ENVOY_ONE,
  ENVOY_RATELIMIT,
  FORWARD_AUTH,
  GUBERNATOR,
  HTTP_CHECK,
  THROTTLE,
  THROTTLECRAB,
} from "./names.ts";

/** Returns the answers for gRPC in memory and with Redis, and for the other frontends. */
export function answerService([grpc, single, redis, http, resp]: readonly Section[]): Answer[] {
  return [answerGrpc(grpc!, single!), answerRedis(redis!), answerOthers(http!, resp!)];
}

function answerGrpc(section: Section, single: Section): Answer {
  const others = [THROTTLECRAB, GUBERNATOR];
  const times = (of: Section) => others.map((other) => ratio(of, CHECK_LIMIT, other));
  const [crab, gubernator] = times(section);
  const [crabAlone, gubernatorAlone] = times(single);
  return {
    question: "How fast is the service over gRPC?",
    text:
      "We compare the Tidegate service with two other rate limit servers, throttlecrab (Rust) and gubernator " +
      "(Go). Each decides in memory, on one core.\n\n" +
      `- With many calls at once, Tidegate is ${showGain(crab!, "as fast as throttlecrab")}, and ` +
      `${showGain(gubernator!, "as fast as gubernator")}.\n` +
      `- With one call at a time, it is ${showGain(crabAlone!, "as fast as throttlecrab")}, and ` +
      `${showGain(gubernatorAlone!, "as fast as gubernator")}.\n\n` +
      "The other two can use more cores in one process, whereas Tidegate needs a process for each core.",
    name: "grpc",
    chart: {
      title: "gRPC calls on one core",
      hint: "more is better",
      groups: [[CHECK_LIMIT, ...others].map((name) => barOf(section, name))],
    },
    section,
    comparisons: others.map((other) => {
      return { work: "gRPC on one core", other, ratio: ratio(section, CHECK_LIMIT, other) };
    }),
  };
}

function answerRedis(section: Section): Answer {
  const other = ENVOY_RATELIMIT;
  const gain = ratio(section, ENVOY_ONE, other);
  return {
    question: "How fast is the service with Redis?",
    text:
      `Tidegate and ${other} (Go) get the same calls of Envoy's rate limit API, and count them in Redis. ` +
      `On one core, with many calls at once, Tidegate is ${showGain(gain, "as fast")}.`,
    name: "grpc-redis",
    chart: {
      title: "gRPC calls on one core, with Redis",
      hint: "more is better",
      groups: [[barOf(section, ENVOY_ONE), barOf(section, other)]],
    },
    section,
    comparisons: [{ work: "gRPC with Redis on one core", other, ratio: gain }],
  };
}

function answerOthers(http: Section, resp: Section): Answer {
  const other = THROTTLECRAB;
  const comparisons = [
    { work: "HTTP on one core", other, ratio: ratio(http, HTTP_CHECK, other) },
    { work: "Redis protocol on one core", other, ratio: ratio(resp, THROTTLE, other) },
  ];
  const [overHttp, overResp] = comparisons.map((one) => one.ratio);
  return {
    question: "How fast is it over HTTP and the Redis protocol?",
    text:
      `Over HTTP, the service is ${showGain(overHttp!, "as fast as throttlecrab")}. Over the Redis protocol, ` +
      `without pipelines, it is ${showGain(overResp!, "as fast")}.`,
    name: "http",
    chart: {
      title: "Requests on one core",
      hint: "more is better",
      groups: [
        [
          barOf(http, HTTP_CHECK),
          barOf(http, FORWARD_AUTH),
          { ...barOf(http, other), label: `${other}, HTTP` },
        ],
        [barOf(resp, THROTTLE), { ...barOf(resp, other), label: `${other}, Redis protocol` }],
      ],
    },
    section: http,
    comparisons,
  };
}
