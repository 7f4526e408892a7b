// One Envoy reports 50,000 buckets. Measures the longest turn of the node's event loop, by processor time: a check may
// have to wait that long. The node runs in this process, so the little work of the client counts too.

import { once } from "node:events";
import { connect } from "node:http2";
import { setImmediate as nextTurn } from "node:timers/promises";
import { createConfiguration } from "../../../packages/server/src/configuration.ts";
import { prefixed } from "../../../packages/server/src/net/http2/message-prefix.ts";
import { bytesTag, varintTag } from "../../../packages/server/src/net/protobuf/wire-reader.ts";
import { WireWriter } from "../../../packages/server/src/net/protobuf/wire-writer.ts";
import { startService } from "../../../packages/server/src/service.ts";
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
    const turns = await measure(buckets, quick ? PHASE_MS / 10 : PHASE_MS);
    return [
      {
        title: "A large report",
        how: `One Envoy reports ${count(buckets)} buckets, each with a key of its own, to a node without a store.`,
        valuesTitle: "longest turn of the event loop, in processor time",
        measurements: PHASES.map((contender, at) => ({
          contender,
          unit: "ms",
          values: [turns[at]!],
        })),
        goals: PHASES.map((contender) => ({
          title: `stall by ${contender}`,
          contender,
          atMost: 20,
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
    const turns: number[] = [];
    for (const report of reports) {
      received = 0;
      stream.write(report);
      turns.push(await longestTurnMs(phaseMs));
      if (received < report.length) throw new Error("the node has not answered the whole report");
    }
    stream.close();
    return [...turns, await longestTurnMs(phaseMs)];
  } finally {
    session.destroy();
    await service.drain();
  }
}

async function longestTurnMs(forMs: number): Promise<number> {
  const usedMs = () => {
    const { user, system } = process.threadCpuUsage();
    return (user + system) / 1_000;
  };
  let longestMs = 0;
  for (let lastMs = usedMs(), endMs = lastMs + forMs; lastMs < endMs; ) {
    await nextTurn();
    const nowMs = usedMs();
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
  }
  return longestMs;
}

function reportOf(buckets: number, seconds: number): Buffer {
  const writer = new WireWriter();
  const nested = (field: number, write: () => void) => {
    const start = writer.startMessage(bytesTag(field));
    write();
    writer.endMessage(start);
  };
  writer.reserve(64 * buckets);
  writer.string(bytesTag(1), "edge");
  for (let user = 0; user < buckets; user += 1) {
    const writeEntry = () => {
      writer.string(bytesTag(1), "user");
      writer.string(bytesTag(2), `customer-${user}`);
    };
    nested(2, () => {
      nested(1, () => nested(1, writeEntry));
      nested(2, () => writer.int64(varintTag(1), seconds));
      writer.int64(varintTag(3), 1 + (user % 100));
    });
  }
  return prefixed(writer.finish());
}
