// The savings of `hybrid` under limits that people commonly write, and their price in accuracy.

import type { Benchmark } from "../benchmark.ts";
import { count } from "../report/figures.ts";
import type { Measurement, Section } from "../report/section.ts";
import { POLICIES, QUARTER_HOUR, SMALL_DAILY } from "./policies.ts";
import { measureRedisTime } from "./redis-time.ts";
import { simulateRow, TRAFFIC_MINUTES, type Workload } from "./simulated.ts";
import { CROWD, createCrowd, MINUTE_MS, NODES, readTrace, UPTIME_MINUTES } from "./traffic.ts";

const TRACE = "A web server's trace";
const NEW_NODES = "The trace on new nodes";
const WORDPRESS = "A site with bots";
const BUSY_USERS = "A few busy users";

export const everydayLimitsBenchmark: Benchmark = {
  name: "everyday-limits",
  page: "everyday-limits.md",
  async *run() {
    const trace = readTrace("nasa", TRAFFIC_MINUTES * MINUTE_MS);
    const wordpress = readTrace("wordpress", TRAFFIC_MINUTES * MINUTE_MS);
    const crowd = createCrowd(TRAFFIC_MINUTES * MINUTE_MS);

    yield {
      title: TRACE,
      how:
        `A favourable case: ${count(trace.length)} real requests in ${TRAFFIC_MINUTES} simulated minutes. Each ` +
        `goes to a random one of ${NODES} nodes, which have already run for ${UPTIME_MINUTES} minutes.`,
      measurements: await simulatePolicies({ requests: trace }),
    };
    yield {
      title: NEW_NODES,
      how:
        "The same requests, on nodes that have just started. Compare the long limits with the table above: new " +
        "nodes have not earned their credit yet, so more checks wait for the store.",
      measurements: await simulatePolicies({ requests: trace, uptimeMinutes: 0 }),
    };
    yield {
      title: WORDPRESS,
      how:
        `${count(wordpress.length)} real requests to a WordPress site, on ${NODES} nodes that have run for ` +
        `${UPTIME_MINUTES} minutes. Its bots send in bursts, which use up their credit.`,
      measurements: await simulatePolicies({ requests: wordpress }),
    };
    yield {
      title: BUSY_USERS,
      how:
        "Invented traffic in which some users exceed their limit, so the last column shows the overshoot. " +
        `${count(CROWD.users)} users send ${count(CROWD.requests)} requests in ${TRAFFIC_MINUTES} minutes, to ` +
        `${NODES} nodes that have run for ${UPTIME_MINUTES} minutes. The second user sends half as much as the ` +
        "first, the third a third, and so on.",
      measurements: await simulatePolicies({ requests: crowd }),
    };
    yield await simulateOtherConditions(trace);
    yield await measureRedisTime();
  },
};

async function simulatePolicies(workload: Workload): Promise<Measurement[]> {
  const rows: Measurement[] = [];
  for (const [name, policy] of Object.entries(POLICIES)) {
    rows.push(await simulateRow(name, policy, workload));
  }
  return rows;
}

async function simulateOtherConditions(requests: Workload["requests"]): Promise<Section> {
  const cases = [
    { policy: QUARTER_HOUR, condition: "each caller stays on one node", spread: "by-key" },
    { policy: QUARTER_HOUR, condition: "20 nodes", nodes: 20 },
    { policy: SMALL_DAILY, condition: "nodes have run for three hours", uptimeMinutes: 180 },
  ] as const;

  const measurements: Measurement[] = [];
  for (const { policy, condition, ...changes } of cases) {
    const { name, limits } = policy;
    measurements.push(
      await simulateRow(`${name}: ${condition}`, { limits }, { requests, ...changes }),
    );
  }
  return {
    title: "The trace under other conditions",
    how:
      "Each row repeats a policy of the first table with one change: to the routing, the number of nodes or " +
      "their uptime.",
    measurements,
  };
}
