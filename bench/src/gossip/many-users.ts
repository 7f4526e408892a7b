// The cost of gossip for a million users, with and without `maxOvershoot`.

import { createLimiter, type PolicyOptions } from "tidegate";
import { gossip, type Transport } from "tidegate/gossip";
import { createLoop, VirtualTime } from "tidegate-simulator";
import { chance, createSeededRandom } from "tidegate-test-support/seeded-random";
import type { Benchmark } from "../benchmark.ts";
import { BUCKET, TRAFFIC } from "../hybrid/many-users.ts";
import { count } from "../report/figures.ts";
import type { Column, Measurement } from "../report/section.ts";
import { createSchedule } from "../traffic/schedule.ts";
import { isAllowed, verifyLimiter } from "../verify.ts";

const PER_MS = TRAFFIC.perSecond / 1_000;
const MEASURED_MS = 2_000;
const LATENCY_US = 500;

export const gossipUsersBenchmark: Benchmark = {
  name: "gossip-users",
  page: "gossip.md",
  async *run({ quick }) {
    const durationMs = (quick ? 1_000 : 5_000) + MEASURED_MS;
    const measurements: Measurement[] = [];
    for (const [spread, zipf] of Object.entries({ even: 0, Zipf: 1 })) {
      const { keys: users } = createSchedule({ ...TRAFFIC, zipf, durationMs });
      for (const nodes of quick ? [5] : [5, 20]) {
        const plain = await measure(nodes, users, { limits: BUCKET });
        const credit = await measure(nodes, users, { limits: BUCKET, maxOvershoot: 0.25 });
        const columns: Column[] = [
          { title: "processor time", unit: "ratio", value: credit.cpuUs / plain.cpuUs },
          { title: "bytes", unit: "ratio", value: credit.bytes / plain.bytes },
          { title: "allowed", unit: "ratio", value: credit.allowed / plain.allowed },
        ];
        measurements.push({
          contender: `${spread}, ${nodes} nodes`,
          unit: "ratio",
          values: [],
          columns,
        });
      }
    }
    const how =
      `A million users send ${count(TRAFFIC.perSecond)} requests a second. The test runs in virtual time, without ` +
      "network or disk. Each user has a token bucket of 100 that refills at 10 a second. In the rows marked " +
      '"Zipf", a few users send most of the requests.';
    yield { title: "With maxOvershoot 0.25 ÷ without", how, measurements };
  },
};

/** Returns the sums of all nodes, for the end of the traffic. */
async function measure(nodes: number, users: Uint32Array, api: PolicyOptions) {
  const time = new VirtualTime(1_000 * Date.UTC(2026, 0, 1));
  const loop = createLoop(time, (work) => work());
  const random = createSeededRandom(2);
  const members = Array.from({ length: nodes }, (_, node) => `${node}`);
  const receivers = new Map<string, (message: Uint8Array) => void>();
  let sums = { bytes: 0, allowed: 0 };
  const limiters = members.map((address) => {
    const transport: Transport = {
      address,
      members: () => members,
      open: (receive) => void receivers.set(address, receive),
      send(to, message) {
        sums.bytes += message.length;
        time.at(time.nowUs + LATENCY_US, () => receivers.get(to)?.(message));
      },
      close() {},
    };
    return createLimiter({
      coordination: "gossip",
      gossip: gossip({ transport, secret: false }),
      policies: { api },
      clock: { now: () => time.nowUs },
      internal: { timer: loop, scheduler: loop, random: { next: () => chance(random) } },
    });
  });
  const send = async (part: Uint32Array) => {
    for (const [index, user] of part.entries()) {
      if (index % PER_MS === 0) await time.runUntil(time.nowUs + 1_000);
      const decision = limiters[random.below(nodes)]!.checkNow({
        policy: "api",
        key: `user:${user}`,
      });
      sums.allowed += Number(isAllowed(decision!));
    }
  };
  await send(users.subarray(0, -MEASURED_MS * PER_MS));
  await verifyLimiter("gossip", (key) => isAllowed(limiters[0]!.checkNow({ policy: "api", key })!));
  sums = { bytes: 0, allowed: 0 };
  const before = process.cpuUsage();
  await send(users.subarray(-MEASURED_MS * PER_MS));
  const { user, system } = process.cpuUsage(before);
  return { ...sums, cpuUs: user + system };
}
