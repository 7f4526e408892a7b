// `npm run bench -- frontends [PATH]`: the processor time of one request through each frontend, here and in that
// checkout.

import { NO_SLOWER } from "../against/checkout.ts";
import type { Benchmark } from "../benchmark.ts";
import type { Bound } from "../report/section.ts";
import { startThrottlecrab } from "./peers.ts";
import {
  CPU,
  checkLimitTarget,
  checkoutsOf,
  envoyTargets,
  httpTargets,
  measure,
  startCheckout,
  type Target,
  throttlecrabHttpTarget,
} from "./targets.ts";

function noSlower(contender: string, against: string): Bound {
  const title = `${contender} ÷ the other checkout's`;
  return { title, contender, against, column: CPU, atMost: 1 / NO_SLOWER };
}

/** @param other path of a checkout whose frontends are measured in the same run. */
export function createFrontendsBenchmark(other?: string): Benchmark {
  const checkouts = checkoutsOf(other);
  return {
    name: "frontends",
    async *run(effort) {
      const crab = await startThrottlecrab("http");
      const servers: { stop(): Promise<void> }[] = [crab];
      const targets: Target[] = [];
      const bounds: Bound[] = [];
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
          if (suffix !== "") bounds.push(...own.map(([name]) => noSlower(name, name + suffix)));
        }
        yield {
          title: "The frontends of the service",
          how: "The loads of the benchmark `service`, in turn. throttlecrab answers over HTTP.",
          ...(await measure([...targets, throttlecrabHttpTarget(crab)], effort)),
          bounds,
        };
      } finally {
        await Promise.all(servers.map((server) => server.stop()));
      }
    },
  };
}
