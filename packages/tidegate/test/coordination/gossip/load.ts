// Sends random requests to a cluster in virtual time, and counts the allowed units. Each request also goes to an
// "ideal" limiter: a single one that sees all of them, and so shows what exact limits would allow.

import assert from "node:assert/strict";
import { exponential } from "../../../../simulator/src/world/seeded-random.ts";
import { createLimiter, memoryStore } from "../../../src/index.ts";
import type { Random } from "../../../src/ports/random.ts";
import type { Cluster } from "./cluster.ts";

/** Requests that arrive at random: a Poisson process for each node. */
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

/** The units that were allowed of a load. */
export interface Allowed {
  readonly units: number;
  /** The units that the ideal limiter allowed, which saw every request. */
  readonly ideal: number;
  /** The most units allowed within a second over all keys, by the nodes and by the ideal limiter. */
  readonly worstSecond: number;
  readonly idealSecond: number;
  readonly byNode: readonly number[];
}

/** Allowed units, in total and for each second. */
class Tally {
  total = 0;
  readonly #bySecond = new Map<number, number>();

  add(second: number, units: number): void {
    this.total += units;
    this.#bySecond.set(second, (this.#bySecond.get(second) ?? 0) + units);
  }

  get busiestSecond(): number {
    return Math.max(0, ...this.#bySecond.values());
  }
}

/** Runs the load for a while. Pass the ideal limiter of an earlier run to continue with its counts. */
export async function ask(
  cluster: Cluster,
  load: Load,
  milliseconds: number,
  ideal = createIdealLimiter(cluster),
): Promise<Allowed> {
  const { policy, keys, perSecond, random, cost = 1 } = load;
  const { time } = cluster;
  const beganUs = time.nowUs;
  const endUs = beganUs + 1_000 * milliseconds;
  const nodes = load.nodes ?? cluster.nodes.map((_, index) => index);
  const byNode = cluster.nodes.map(() => 0);
  const actualTally = new Tally();
  const idealTally = new Tally();

  const sendRequest = (node: number) => {
    const key = keys[Math.floor(random.next() * keys.length)]!;
    const second = Math.floor((time.nowUs - beganUs) / 1_000_000);
    void ideal.check({ policy, key, cost }).then(({ allowed }) => {
      if (allowed) idealTally.add(second, cost);
    });
    void cluster.nodes[node]!.limiter.check({ policy, key, cost }).then(({ allowed }) => {
      if (!allowed) return;
      actualTally.add(second, cost);
      byNode[node]! += cost;
    });
  };
  const scheduleRequest = (node: number) => {
    const atUs = time.nowUs + exponential(random, 1_000_000 / perSecond);
    if (atUs > endUs) return;
    time.at(Math.ceil(atUs), () => {
      scheduleRequest(node);
      if (!cluster.nodes[node]!.isDown) sendRequest(node);
    });
  };

  for (const node of nodes) scheduleRequest(node);
  await cluster.pass(milliseconds);

  return {
    units: actualTally.total,
    ideal: idealTally.total,
    worstSecond: actualTally.busiestSecond,
    idealSecond: idealTally.busiestSecond,
    byNode,
  };
}

/** Creates the ideal limiter, with the policies and the clock of the cluster. */
export function createIdealLimiter(cluster: Cluster) {
  const clock = { now: () => cluster.time.nowUs };
  const policies = cluster.localPolicies();
  return createLimiter({ store: memoryStore({ clock }), policies });
}

/** Asserts that the allowed units differ from the expected ones by at most this percentage. */
export function assertWithinPercent(percent: number, units: number, expected: number): void {
  assert.ok(
    Math.abs(units / expected - 1) <= percent / 100,
    `${units} units, expected about ${expected}`,
  );
}
