// Skips the time in which no request comes and all nodes agree, which is most of a real log. To the nodes, it is as if
// all their machines were suspended, and woke shortly before the next request:
//
//   request |-- margin --|------ skipped ------|-- margin --| request
//
// Idle nodes still gossip and call the store. Their activity in the second margin is extrapolated to the skipped time.

import { dependsOnNodes } from "tidegate/internal/options";
import type { RunSetup } from "../measure/run-setup.ts";
import type { SimulatedNode } from "./simulated-node.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The margin for gossip, in rounds. */
const MARGIN_ROUNDS = 5;
/** The margin for nodes that count each other in the store. After a gap, they need a fresh response for that. */
const NODE_COUNT_MARGIN_US = 5_000_000;
/** No time is skipped this close to a fault, because the nodes recover and the checks measure. */
const FAULT_DISTANCE_US = 120_000_000;

const ACTIVITIES = ["storeCalls", "sent", "sentBytes", "arrived", "arrivedBytes"] as const;

/** Totals of the calls to the store, and of the messages between nodes. */
type Activity = Record<(typeof ACTIVITIES)[number], number>;

interface IdleCluster {
  readonly time: VirtualTime;
  readonly nodes: readonly SimulatedNode[];
  readonly readActivity: () => Activity;
}

export class IdleTime {
  /** An estimate of the activity in the skipped time. */
  readonly skipped: Activity = {
    storeCalls: 0,
    sent: 0,
    sentBytes: 0,
    arrived: 0,
    arrivedBytes: 0,
  };
  readonly #setup: RunSetup;
  readonly #cluster: IdleCluster;
  readonly #marginUs: number;

  constructor(setup: RunSetup, cluster: IdleCluster) {
    this.#setup = setup;
    this.#cluster = cluster;
    this.#marginUs = chooseMarginUs(setup);
  }

  /** Whether the time until then is longer than both margins. */
  isWorthSkipping(untilUs: number): boolean {
    return untilUs - this.#cluster.time.nowUs > 2 * this.#marginUs;
  }

  /** Moves the clock from the last request to the next one, and skips what it can. */
  async advanceTo(untilUs: number): Promise<void> {
    const { time } = this.#cluster;
    const lastRequestUs = time.nowUs;

    while (this.isWorthSkipping(untilUs)) {
      await time.runUntil(time.nowUs + this.#marginUs);
      const wakeUs = Math.min(untilUs, this.#skippableUntilUs()) - this.#marginUs;
      if (wakeUs > time.nowUs && this.#doNodesAgree(lastRequestUs)) await this.#skipTo(wakeUs);
    }
    await time.runUntil(untilUs);
  }

  async #skipTo(wakeUs: number): Promise<void> {
    const { time, readActivity } = this.#cluster;
    const skippedMargins = (wakeUs - time.nowUs) / this.#marginUs;

    const before = readActivity();
    time.suspendUntil(wakeUs);
    await time.runUntil(wakeUs + this.#marginUs);
    const after = readActivity();

    for (const name of ACTIVITIES) {
      this.skipped[name] += skippedMargins * (after[name] - before[name]);
    }
  }

  /** Returns the time from which the current or next fault is too close; Infinity if there is none. */
  #skippableUntilUs(): number {
    const { startUs, scenario } = this.#setup;
    const { nowUs } = this.#cluster.time;
    const ahead = scenario.faults.filter(
      ({ untilUs }) => startUs + untilUs + FAULT_DISTANCE_US > nowUs,
    );
    return startUs + Math.min(...ahead.map(({ atUs }) => atUs)) - FAULT_DISTANCE_US;
  }

  /** Whether each node has the counts that its peers had two rounds after the last request. */
  #doNodesAgree(lastRequestUs: number): boolean {
    const { time, nodes } = this.#cluster;
    const roundUs = this.#marginUs / MARGIN_ROUNDS;
    const maxLagUs = time.nowUs - lastRequestUs - 2 * roundUs;
    return nodes.every((node) => {
      const { lagMs = 0, keysWaiting = 0 } = node.gossip() ?? {};
      return node.pending === 0 && keysWaiting === 0 && 1_000 * lagMs <= maxLagUs;
    });
  }
}

/** Returns Infinity if no time may be skipped, or if idle nodes cost nothing to simulate. */
function chooseMarginUs({ scenario, configuration }: RunSetup): number {
  const { isReplay, backend, regions } = scenario;
  const { gossip, policy, coordination } = configuration;
  if (!isReplay || backend !== undefined) return Number.POSITIVE_INFINITY;

  if (gossip !== undefined) {
    const regionIntervalMs = new Set(regions).size > 1 ? gossip.regionIntervalMs : 0;
    return MARGIN_ROUNDS * 1_000 * Math.max(gossip.intervalMs, regionIntervalMs);
  }
  return dependsOnNodes(policy, coordination) ? NODE_COUNT_MARGIN_US : Number.POSITIVE_INFINITY;
}
