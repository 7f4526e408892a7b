// The Redis protocol under load from redis-benchmark, beside throttlecrab.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { freePort } from "../../../test/support/free-port.ts";
import { startTidegate } from "../../../test/support/tidegate-process.ts";
import type { Benchmark, Effort } from "../benchmark.ts";
import type { Measurement } from "../report/section.ts";
import { type PeerProgram, readPeerPrograms, startThrottlecrabResp } from "../service/peers.ts";

const THROTTLE = "tidegate, CL.THROTTLE";
const CHECK = "tidegate, TIDEGATE.CHECK";
const THROTTLECRAB = "throttlecrab (Rust), THROTTLE";
const POLICY = "{ limits: [{ algorithm: token-bucket, capacity: 1000000, refill: 1/s }] }";
const KEY = "user:__rand_int__";
const CONNECTIONS = 64;
const SHAPES = [
  {
    title: "pipelines of 16",
    pipeline: 16,
    atLeast: 10,
    remarks: [
      "throttlecrab writes each reply on its own, without TCP_NODELAY. So its pipelines wait for delayed " +
        "acknowledgements of TCP, and the ratio does not compare processor time.",
    ],
  },
  { title: "no pipeline", pipeline: 1, atLeast: 0.8, remarks: [] },
];

interface Target {
  readonly contender: string;
  readonly port: number;
  readonly command: string;
}

export const respBenchmark: Benchmark = {
  name: "resp",
  async *run(effort) {
    const peer = await startThrottlecrabResp(pathOf(readPeerPrograms().throttlecrab));
    const port = await freePort();
    const service = await startTidegate(
      `resp: { port: ${port}, throttlePolicy: cell }\npolicies: { api: ${POLICY}, cell: ${POLICY} }`,
    );
    const targets = [
      { contender: THROTTLE, port, command: `CL.THROTTLE ${KEY} 1000000 60 60 1` },
      { contender: CHECK, port, command: `TIDEGATE.CHECK api ${KEY}` },
      { contender: THROTTLECRAB, port: peer.port, command: `THROTTLE ${KEY} 1000000 60 60 1` },
    ];
    try {
      for (const { title, pipeline, atLeast, remarks } of SHAPES) {
        yield {
          title: `Redis protocol: ${title}`,
          how: `redis-benchmark with ${CONNECTIONS} connections and 10,000 keys. All decide in memory and admit.`,
          measurements: await measure(targets, pipeline, effort),
          comparator: THROTTLECRAB,
          goals: [THROTTLE, CHECK].map((contender) => ({
            contender,
            against: THROTTLECRAB,
            atLeast,
          })),
          remarks,
        };
      }
    } finally {
      await Promise.all([service.stop(), peer.stop()]);
    }
  },
};

async function measure(
  targets: readonly Target[],
  pipeline: number,
  { rounds, sliceMs }: Effort,
): Promise<Measurement[]> {
  const rows = targets.map((target) => ({ target, rates: [] as number[] }));
  const warmUps = 2;
  for (let round = 0; round < warmUps + rounds; round += 1) {
    for (const { target, rates } of rows) {
      // redis-benchmark takes a number of commands, not a duration.
      const commands = Math.ceil(((rates.at(-1) ?? 50_000) * 4 * sliceMs) / 1_000);
      rates.push(await commandsPerSecond(target, pipeline, commands));
    }
  }
  return rows.map(({ target, rates }) => ({
    contender: target.contender,
    unit: "per second",
    values: rates.slice(warmUps),
  }));
}

/** Rejects if a reply is an error. */
async function commandsPerSecond(
  { port, command }: Target,
  pipeline: number,
  commands: number,
): Promise<number> {
  const args = `--csv -p ${port} -c ${CONNECTIONS} -P ${pipeline} -n ${commands} -r 10000 ${command}`;
  const { stdout } = await promisify(execFile)(
    pathOf(readPeerPrograms().redisBenchmark),
    args.split(" "),
  );
  const rate = Number(/,"([\d.]+)"/.exec(stdout)?.[1]);
  if (!(rate > 0)) throw new Error(`redis-benchmark: ${stdout}`);
  return rate;
}

function pathOf(program: PeerProgram): string {
  if (program.path === undefined) throw new Error(`a program is missing: ${program.problem}`);
  return program.path;
}
