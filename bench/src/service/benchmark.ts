// The service under load from another process: unary gRPC beside other services, batches, and HTTP beside node:http.

import { startTidegate, type TidegateProcess } from "../../../test/support/tidegate-process.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import { encodeFields } from "../grpc/messages.ts";
import { type Contender, interleave, startContender } from "../process/contender.ts";
import { profileService } from "../process/profile-service.ts";
import type { Measurement, Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { callsPerSecond, checkAnswer, type Shape } from "./h2load.ts";
import { runModelLoad } from "./model-load.ts";
import {
  type GrpcPeer,
  type PeerProgram,
  readPeerPrograms,
  startGubernator,
  startThrottlecrab,
} from "./peers.ts";

const LOAD_FILE = new URL("./load.ts", import.meta.url);
const ECHO_FILE = new URL("./echo.ts", import.meta.url);
const CONFIGURATION = `
store: memory
policies:
  api:
    limits:
      - { algorithm: token-bucket, capacity: 1000000000, refill: 1/s }
`;
const CLIENT =
  "The client encodes its headers and messages in advance and hardly reads the responses. It uses a fraction of the " +
  "server's processor time, so that the figures are those of the server.";

/** Time for V8 to optimize the server's code. */
const WARM_UP_MS = 3_000;

export const serviceBenchmark: Benchmark = {
  name: "service",
  async run(effort) {
    const service = await startTidegate(CONFIGURATION);
    const open: Contender[] = [];
    const start = async (name: string, file: URL, args: readonly string[]) => {
      const contender = await startContender(name, file, args);
      open.push(contender);
      return contender;
    };
    try {
      return [
        ...(await runUnary(service, start, effort)),
        await runBatches(service, start, effort),
        ...(await runHttp(service, start, effort)),
        await runModelLoad(readPeerPrograms().ghz, effort),
      ];
    } finally {
      await Promise.all(open.map((contender) => contender.stop()));
      await service.stop();
    }
  },
};

type Start = (name: string, file: URL, args: readonly string[]) => Promise<Contender>;

/** The contenders of unary gRPC. */
const OURS = "tidegate, CheckLimit";
const ECHO = "bare echo on grpc-js";
const THROTTLECRAB = "throttlecrab (Rust)";
const GUBERNATOR = "gubernator (Go)";
const MANY: Shape = { connections: 8, streams: 32 };
const ONE: Shape = { connections: 1, streams: 1 };
const ATTEMPTS = [
  "Tried and kept: frames read in place, a cache of header blocks, constant response headers, one write" +
    " per turn of the event loop, and no place in the call queue for a decision from memory.",
  "Tried and dropped: an answer to CheckLimit without a promise. On a busy machine, it saved processor " +
    "time in only one of two processes.",
];

async function runUnary(
  service: TidegateProcess,
  start: Start,
  effort: Effort,
): Promise<Section[]> {
  const { h2load, throttlecrab, gubernator } = readPeerPrograms();
  if (h2load.path === undefined) throw new Error(`h2load is missing: ${h2load.problem}`);
  const call = { path: "/tidegate.v1.RateLimiter/CheckLimit", message: encodeFields(["api", "k"]) };
  const echo = await start("echo", ECHO_FILE, ["unary", "60"]);
  const stop = async () => {};
  const contenders = new Map<string, GrpcPeer>([
    [OURS, { port: service.grpcPort, ...call, stop }],
    [ECHO, { port: echo.info.port!, ...call, stop }],
  ]);
  const remarks: string[] = [];
  const add = async (name: string, program: PeerProgram, run: typeof startGubernator) => {
    if (program.path === undefined) remarks.push(`${name} is missing: ${program.problem}.`);
    else contenders.set(name, await run(program.path));
  };
  try {
    await add(THROTTLECRAB, throttlecrab, startThrottlecrab);
    await add(GUBERNATOR, gubernator, startGubernator);
    for (const peer of contenders.values()) await checkAnswer(peer);
    const goals = (
      [
        [ECHO, 10],
        [THROTTLECRAB, 2.5],
        [GUBERNATOR, 10],
      ] as const
    ).filter(([name]) => contenders.has(name));
    return [
      {
        title: "Service, unary gRPC: throughput",
        how:
          "h2load on one core sends one call again and again: 32 at once on each of 8 connections. All decide in " +
          "memory and admit. The echo is what a gRPC server of Node can do at most without deciding anything.",
        measurements: await measureCalls(h2load.path, contenders, MANY, effort),
        comparator: OURS,
        goals: goals.map(([against, atLeast]) => ({
          contender: OURS,
          against,
          atLeast,
          whenMissed: ATTEMPTS,
          profile: OURS,
        })),
        profiles: [
          await profileService({ contender: OURS, yaml: CONFIGURATION }, ({ grpcPort }) => {
            return callsPerSecond(h2load.path, { port: grpcPort, ...call }, MANY, WARM_UP_MS);
          }),
        ],
        remarks,
      },
      {
        title: "Service, unary gRPC: one call at a time",
        how: "The same on one connection, each call after the answer to the one before.",
        measurements: await measureCalls(h2load.path, contenders, ONE, effort),
        comparator: OURS,
        goals: contenders.has(THROTTLECRAB)
          ? [{ contender: OURS, against: THROTTLECRAB, atLeast: 1 }]
          : [],
      },
    ];
  } finally {
    await Promise.all([...contenders.values()].map((peer) => peer.stop()));
  }
}

/** Measures the contenders in turn, in the other direction every other round. */
async function measureCalls(
  h2load: string,
  contenders: ReadonlyMap<string, GrpcPeer>,
  shape: Shape,
  { rounds, sliceMs }: Effort,
): Promise<Measurement[]> {
  const order = [...contenders];
  const values = new Map(order.map(([name]) => [name, [] as number[]]));
  for (const [, peer] of order) await callsPerSecond(h2load, peer, shape, WARM_UP_MS);
  for (let round = 0; round < rounds; round += 1) {
    for (const [name, peer] of round % 2 === 0 ? order : order.toReversed()) {
      values.get(name)!.push(await callsPerSecond(h2load, peer, shape, 3 * sliceMs));
    }
  }
  return order.map(([contender]) => {
    return { contender, unit: "per second", values: values.get(contender)! };
  });
}

async function runBatches(service: TidegateProcess, start: Start, effort: Effort) {
  const name = "tidegate, CheckLimits of 100, decisions";
  const batches = await start(name, LOAD_FILE, ["batch", String(service.grpcPort)]);
  return {
    title: "Service, gRPC batches of 100",
    how: `16 calls in flight on 4 connections, 100 keys in each, 10,000 keys in memory in all. ${CLIENT}`,
    measurements: await measure([batches], effort),
    goals: [{ contender: name, atLeast: 400_000 }],
  };
}

async function runHttp(service: TidegateProcess, start: Start, effort: Effort) {
  const name = "tidegate, POST /v1/check";
  const echoName = "bare JSON echo on node:http";
  const ours = await start(name, LOAD_FILE, ["http", String(service.httpPort)]);
  const echo = await start("echo", ECHO_FILE, ["http", String(ours.info.answerBytes)]);
  const theirs = await start(echoName, LOAD_FILE, ["http", String(echo.info.port)]);
  const throughput = await measure([ours, theirs], effort);
  let client: Contender | undefined;
  const profile = await profileService(
    { contender: name, yaml: CONFIGURATION },
    async ({ httpPort }) => {
      client ??= await start(name, LOAD_FILE, ["http", String(httpPort)]);
      await client.measure({ sliceMs: WARM_UP_MS });
    },
  );
  const section: Section = {
    title: "Service, HTTP: throughput",
    how:
      "64 keep-alive connections, one request at a time on each. The echo parses the body and " +
      "answers JSON with as many " +
      `bytes, without Tidegate's headers. ${CLIENT}`,
    measurements: throughput,
    comparator: echoName,
    profiles: [profile],
    goals: [
      {
        contender: name,
        against: echoName,
        atLeast: 0.85,
        profile: name,
        whenMissed: [
          "Half of the time of both servers is the kernel's, for the write to the socket.",
          "Of the rest, Tidegate's headers take 7 µs, and the promises between the steps 5 µs. Fewer promises and " +
            "listeners, Latin-1 instead of UTF-8 and no socket timeout were tried: 4 % in all.",
          "Tried and dropped: headers as a flat list, without copies of objects. On a busy machine, the gain " +
            "was smaller than the difference between two processes.",
        ],
      },
    ],
  };
  return [section, await runLatency("HTTP", ours, median(throughput[0]!.values), effort)];
}

async function measure(
  contenders: readonly Contender[],
  effort: Effort,
): Promise<readonly Measurement[]> {
  const request = { sliceMs: 2 * effort.sliceMs };
  await interleave(contenders, 1, { sliceMs: WARM_UP_MS });
  const results = await interleave(contenders, effort.rounds, request);
  return contenders.map(({ name }, index) => {
    const values = results[index]!.map(({ perSecond }) => perSecond!);
    return { contender: name, unit: "per second", values };
  });
}

async function runLatency(
  door: string,
  contender: Contender,
  peak: number,
  effort: Effort,
): Promise<Section> {
  const perSecond = Math.round(peak / 2);
  const request = { perSecond, sliceMs: 2 * effort.sliceMs };
  await contender.measure(request);
  const [results] = await interleave([contender], effort.rounds, request);
  const row = (name: string, key: "p50" | "p99" | "p999"): Measurement => {
    return { contender: name, unit: "ms", values: results!.map((result) => result[key]!) };
  };
  return {
    title: `Service, ${door}: latency at half load`,
    how:
      `${perSecond.toLocaleString("en-US")} requests/s, half of the median throughput above, evenly spaced. Latency ` +
      "counts from the time at which a request was due, so it includes up to a millisecond of the " +
      "load generator's timer.",
    measurements: [row("p50", "p50"), row("p99", "p99"), row("p99.9", "p999")],
    goals: [],
  };
}
