// `npm run bench -- frontends [PATH]`: the processor time of one request through each frontend, here and in that
// checkout.

import { describeCheckout, HERE, NO_SLOWER } from "../against/checkout.ts";
import { startServiceOf } from "../against/start-service.ts";
import type { Benchmark } from "../benchmark.ts";
import type { Bound } from "../report/section.ts";
import { CPU, measure } from "./measure.ts";
import { pinServer } from "./peers.ts";
import { asService, configurationOf, startThrottlecrab } from "./servers.ts";
import {
  checkLimitTarget,
  envoyTargets,
  httpTargets,
  type Target,
  throttlecrabHttpTarget,
} from "./targets.ts";

function noSlower(contender: string, against: string): Bound {
  const title = `${contender} ÷ the other checkout's`;
  return { title, contender, against, column: CPU, atMost: 1 / NO_SLOWER };
}

/** @param other path of a checkout whose frontends are measured in the same run. */
export function createFrontendsBenchmark(other?: string): Benchmark {
  const checkouts = [{ checkout: HERE, suffix: "" }];
  if (other !== undefined)
    checkouts.push({ checkout: other, suffix: `, at ${describeCheckout(other)}` });

  return {
    name: "frontends",
    async *run(effort) {
      const crab = await startThrottlecrab("http");
      const servers: { stop(): Promise<void> }[] = [crab];
      const targets: Target[] = [];
      const bounds: Bound[] = [];
      try {
        for (const { checkout, suffix } of checkouts) {
          const service = asService(await startServiceOf(checkout, configurationOf()));
          servers.push(service);
          pinServer(service.pid);
          const own = [
            checkLimitTarget(service),
            ...envoyTargets(service),
            ...httpTargets(service),
          ];
          targets.push(...own.map((target) => ({ ...target, name: target.name + suffix })));
          if (suffix !== "") bounds.push(...own.map(({ name }) => noSlower(name, name + suffix)));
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
