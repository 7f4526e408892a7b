// One Envoy reports 50,000 buckets. Measures the longest tick of the node's event loop, by processor time: a check may
// have to wait that long. The node runs in this process, so the little work of the client counts too.

import { once } from "node:events";
import { connect } from "node:http2";
import { setImmediate as nextTick } from "node:timers/promises";
import { createConfiguration, startService } from "tidegate-server";
import type { Benchmark } from "../benchmark.ts";
import { count } from "../report/figures.ts";

const BUCKETS = 50_000;
const PATH = "/envoy.service.rate_limit_quota.v3.RateLimitQuotaService/StreamRateLimitQuotas";
/** Processor time to watch each phase for. It includes at least one sweep of all buckets. */
const PHASE_MS = 2_500;
const PHASES = ["the first report", "the next report", "the end of the stream"] as const;

export const quotaReportBenchmark: Benchmark = {
  name: "quota-report",
  page: "quota.md",
  async run({ quick }) {
    const buckets = quick ? BUCKETS / 10 : BUCKETS;
    const ticks = await measure(buckets, quick ? PHASE_MS / 10 : PHASE_MS);
    return [
      {
        title: "A large report",
        how: `One Envoy reports ${count(buckets)} buckets, each with a key of its own, to a node without a store.`,
        valuesTitle: "longest tick of the event loop, in processor time",
        measurements: PHASES.map((contender, at) => ({
          contender,
          unit: "ms",
          values: [ticks[at]!],
        })),
      },
    ];
  },
};

async function measure(buckets: number, phaseMs: number): Promise<number[]> {
  const configuration = await createConfiguration({
    ports: { http: 0, grpc: 0, admin: 0 },
    log: { level: "silent" },
    policies: { api: { limits: [{ algorithm: "token-bucket", capacity: 100, refill: "100/s" }] } },
    envoy: { quotas: [{ domain: "edge", policy: "api", key: "user" }] },
  });
  const reports = [reportOf(buckets, 0), reportOf(buckets, 5)];
  const service = await startService(configuration);
  const session = connect(`http://127.0.0.1:${service.addresses.grpc.port}`);
  try {
    await once(session, "connect");
    const stream = session.request({
      ":method": "POST",
      ":path": PATH,
      "content-type": "application/grpc",
    });
    let received = 0;
    stream.on("data", ({ length }: Buffer) => {
      received += length;
    });
    const ticks: number[] = [];
    for (const report of reports) {
      received = 0;
      stream.write(report);
      ticks.push(await longestTickMs(phaseMs));
      if (received < report.length) throw new Error("the node has not answered the whole report");
    }
    stream.close();
    return [...ticks, await longestTickMs(phaseMs)];
  } finally {
    session.destroy();
    await service.drain();
  }
}

async function longestTickMs(forMs: number): Promise<number> {
  const usedMs = () => {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1_000;
  };
  let longestMs = 0;
  for (let lastMs = usedMs(), endMs = lastMs + forMs; lastMs < endMs; ) {
    await nextTick();
    const nowMs = usedMs();
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
  }
  return longestMs;
}

/** Encodes a field of protobuf. The length and the number must be below 128. */
const bytes = (field: number, value: Iterable<number>) => [
  8 * field + 2,
  [...value].length,
  ...value,
];
const number = (field: number, value: number) => [8 * field, value];

/** Encodes RateLimitQuotaUsageReports for gRPC. */
function reportOf(buckets: number, seconds: number): Buffer {
  const usages = Array.from({ length: buckets }, (_, user) => {
    const entry = [...bytes(1, Buffer.from("user")), ...bytes(2, Buffer.from(`customer-${user}`))];
    const elapsed = bytes(2, number(1, seconds));
    return Buffer.from(
      bytes(2, [...bytes(1, bytes(1, entry)), ...elapsed, ...number(3, 1 + (user % 100))]),
    );
  });
  const message = Buffer.concat([Buffer.from(bytes(1, Buffer.from("edge"))), ...usages]);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}
