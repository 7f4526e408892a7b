// `npm run bench -- doors [PATH]`: the processor time of one request through each door, with all goals in one table.

import type { Benchmark } from "../benchmark.ts";
import { CHECK_LIMIT } from "./names.ts";
import { startThrottlecrab } from "./peers.ts";
import {
  checkLimitTarget,
  checkoutsOf,
  cpuGoal,
  ENVOY_GOALS,
  envoyTargets,
  HTTP_GOALS,
  httpTargets,
  measure,
  startCheckout,
  type Target,
  throttlecrabHttpTarget,
} from "./targets.ts";

/** @param other path of a checkout whose doors are measured in the same run. */
export function createDoorsBenchmark(other?: string): Benchmark {
  const checkouts = checkoutsOf(other);
  const goals = [...ENVOY_GOALS, ...HTTP_GOALS];
  for (const [, suffix] of checkouts.slice(1)) {
    goals.unshift(
      cpuGoal("`CheckLimit` ÷ the other checkout's", [CHECK_LIMIT, CHECK_LIMIT + suffix], 1.05),
    );
  }
  return {
    name: "doors",
    async *run(effort) {
      const crab = await startThrottlecrab("http");
      const servers: { stop(): Promise<void> }[] = [crab];
      const targets: Target[] = [];
      try {
        for (const [checkout, suffix] of checkouts) {
          const service = await startCheckout(checkout);
          servers.push(service);
          const own = [
            await checkLimitTarget(service),
            ...(await envoyTargets(service)),
            ...httpTargets(service),
          ];
          for (const [name, , load] of own) targets.push([name + suffix, service, load]);
        }
        yield {
          title: "The doors of the service",
          how: "The loads of the benchmark `service`, in turn. throttlecrab answers over HTTP.",
          ...(await measure([...targets, throttlecrabHttpTarget(crab)], effort)),
          goals,
        };
      } finally {
        await Promise.all(servers.map((server) => server.stop()));
      }
    },
  };
}
