// With `churn`, an operator resets keys and changes their limits node by node, around the start and end of each fault.
// These keys are apart from the traffic, so its figures and bounds stay as they are.

import { calendarWindow, type Limiter } from "tidegate";
import type { RunSetup } from "../measure/run-setup.ts";
import { POLICY } from "../scenario/configurations.ts";
import { below, createSeededRandom, STREAMS } from "./seeded-random.ts";
import type { SimulatedNode } from "./simulated-node.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The calls for one key, and the rounds that they are spread over. So most calls overlap with one on another node. */
const CALLS = 12;
const ROUNDS = 6;

const ADDED_LIMIT = calendarWindow({ name: "operator", limit: 1_000_000_000, per: "day" });

/** Schedules the calls, and returns their keys. Each moment has its own, because a later reset would hide an error. */
export function planOperator(
  { scenario, configuration, startUs }: RunSetup,
  time: VirtualTime,
  nodes: readonly SimulatedNode[],
): string[] {
  const random = createSeededRandom(scenario.seed, STREAMS.operator);
  const spanUs = ROUNDS * 1_000 * configuration.gossip!.intervalMs;
  const limits = [...configuration.options.limits, ADDED_LIMIT];
  const moments = new Set(scenario.faults.flatMap(({ atUs, untilUs }) => [atUs, untilUs]));
  return Array.from(moments, (momentUs) => {
    const request = { policy: POLICY, key: `operator:${momentUs}` };
    const plan = (node: SimulatedNode, call: (limiter: Limiter) => unknown) => {
      const atUs = Math.max(momentUs - spanUs / 2, 0) + below(random, spanUs);
      if (atUs < scenario.durationUs) time.at(startUs + atUs, () => node.operate(call));
    };
    const anyNode = () => nodes[below(random, nodes.length)]!;
    for (let call = 0; call < CALLS; call += 1) {
      plan(anyNode(), (limiter) => limiter.check(request));
    }
    for (let resets = below(random, 3); resets > 0; resets -= 1) {
      plan(anyNode(), (limiter) => limiter.reset(request));
    }
    if (below(random, 2) === 0) {
      for (const node of nodes)
        plan(node, (limiter) => limiter.setOverride(POLICY, request.key, { limits }));
    }
    return request.key;
  });
}
