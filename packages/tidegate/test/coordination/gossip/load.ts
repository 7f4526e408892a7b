// Load on a cluster in virtual time. Counts the allowed requests, beside those of one limiter that sees all requests.

import { exponential } from "../../../../simulator/src/world/seeded-random.ts";
import type { Limit } from "../../../src/index.ts";
import { createLimiter, memoryStore } from "../../../src/index.ts";
import type { Random } from "../../../src/ports/random.ts";
import type { Cluster } from "./cluster.ts";

/** Requests as they come: a Poisson process for each node. */
export interface Load {
  readonly policy: string;
  readonly keys: readonly string[];
  /** Requests per second at each node, over all keys. */
  readonly perSecond: number;
  readonly random: Random;
  /** Nodes that are asked; left out, all. */
  readonly nodes?: readonly number[];
  readonly cost?: number;
}

/** Allowed requests, by second and key. */
export interface Allowed {
  readonly units: number;
  /** The same of the one limiter that saw every request. */
  readonly ideal: number;
  /** The most units allowed within a second over all keys, by the nodes and by the one limiter. */
  readonly worstSecond: number;
  readonly idealSecond: number;
  readonly byNode: readonly number[];
}

/** Runs the load for a while. Pass the limiter that sees all requests to continue with its state. */
export async function ask(
  cluster: Cluster,
  load: Load,
  milliseconds: number,
  ideal = idealOf(cluster, []),
): Promise<Allowed> {
  const { policy, keys, perSecond, random, cost = 1 } = load;
  const { time } = cluster;
  const beganUs = time.nowUs;
  const endUs = beganUs + 1_000 * milliseconds;
  const nodes = load.nodes ?? cluster.nodes.map((_, index) => index);
  const byNode = cluster.nodes.map(() => 0);
  const seconds: number[] = [];
  const idealSeconds: number[] = [];
  let units = 0;
  let idealUnits = 0;
  const next = (node: number) => {
    const atUs = time.nowUs + exponential(random, 1_000_000 / perSecond);
    if (atUs > endUs) return;
    time.at(Math.ceil(atUs), () => {
      next(node);
      if (cluster.nodes[node]!.isDown) return;
      const key = keys[Math.floor(random.next() * keys.length)]!;
      const second = Math.floor((time.nowUs - beganUs) / 1_000_000);
      void ideal.check({ policy, key, cost }).then(({ allowed }) => {
        if (!allowed) return;
        idealUnits += cost;
        idealSeconds[second] = (idealSeconds[second] ?? 0) + cost;
      });
      void cluster.nodes[node]!.limiter.check({ policy, key, cost }).then(({ allowed }) => {
        if (!allowed) return;
        units += cost;
        byNode[node]! += cost;
        seconds[second] = (seconds[second] ?? 0) + cost;
      });
    });
  };
  for (const node of nodes) next(node);
  await cluster.pass(milliseconds);
  const worst = (list: readonly number[]) => list.reduce((max, one) => Math.max(max, one), 0);
  const [worstSecond, idealSecond] = [worst(seconds), worst(idealSeconds)];
  return { units, ideal: idealUnits, worstSecond, idealSecond, byNode };
}

/** Creates the limiter that sees every request. */
export function idealOf(cluster: Cluster, limits: readonly Limit[]) {
  const clock = { now: () => cluster.time.nowUs };
  const policies = limits.length > 0 ? { api: { limits } } : cluster.localPolicies();
  return createLimiter({ store: memoryStore({ clock }), policies });
}
