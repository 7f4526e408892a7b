// Skips the time in which all nodes agree and no request comes. That is most of a real log. To the nodes, it is as if
// all their machines were suspended, and woke shortly before the next request.

import { dependsOnNodes } from "tidegate/internal/options";
import type { RunSetup } from "../measure/run-setup.ts";
import type { SimulatedNode } from "./simulated-node.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** Rounds of gossip that run before and after a gap. */
const ROUNDS = 5;
/** The same for nodes that count each other in the store. After a gap, they need a fresh answer for that. */
const COUNTING_US = 5_000_000;
/** No time is skipped this close to a fault, because the nodes recover and the checks measure. */
const FAULT_MARGIN_US = 120_000_000;

interface World {
  readonly time: VirtualTime;
  readonly nodes: readonly SimulatedNode[];
  /** Returns the totals of calls and messages so far. */
  readonly readTotals: () => readonly number[];
}

export class IdleTime {
  /** For each total: its estimated growth in the skipped time. */
  readonly skipped: number[];
  readonly #setup: RunSetup;
  readonly #world: World;
  /** The time that runs on each side of a gap. Infinity if nothing may be skipped, or idle nodes cost nothing. */
  readonly #marginUs: number = Number.POSITIVE_INFINITY;

  constructor(setup: RunSetup, world: World) {
    this.#setup = setup;
    this.#world = world;
    this.skipped = world.readTotals().map(() => 0);
    const { isReplay, backend, regions } = setup.scenario;
    const { gossip, policy, coordination } = setup.configuration;
    if (!isReplay || backend !== undefined) return;
    const farMs = new Set(regions).size > 1 ? (gossip?.regionIntervalMs ?? 0) : 0;
    if (gossip !== undefined) this.#marginUs = ROUNDS * 1_000 * Math.max(gossip.intervalMs, farMs);
    else if (dependsOnNodes(policy, coordination)) this.#marginUs = COUNTING_US;
  }

  /** Whether the time until then is worth a call of pass(). */
  isLong(untilUs: number): boolean {
    return untilUs - this.#world.time.nowUs > 2 * this.#marginUs;
  }

  /** Lets the time from the last request to the next one pass. */
  async pass(untilUs: number): Promise<void> {
    const { time, readTotals } = this.#world;
    const lastRequestUs = time.nowUs;
    while (this.isLong(untilUs)) {
      await time.runUntil(time.nowUs + this.#marginUs);
      const wakeUs = Math.min(untilUs, this.#nextFaultUs()) - this.#marginUs;
      if (wakeUs <= time.nowUs || !this.#doNodesAgree(lastRequestUs)) continue;
      const scale = (wakeUs - time.nowUs) / this.#marginUs;
      const before = readTotals();
      time.suspendUntil(wakeUs);
      await time.runUntil(wakeUs + this.#marginUs);
      for (const [index, total] of readTotals().entries())
        this.skipped[index]! += scale * (total - before[index]!);
    }
    await time.runUntil(untilUs);
  }

  #nextFaultUs(): number {
    const { startUs, scenario } = this.#setup;
    const ahead = scenario.faults.filter(
      ({ untilUs }) => startUs + untilUs + FAULT_MARGIN_US > this.#world.time.nowUs,
    );
    return startUs + Math.min(...ahead.map(({ atUs }) => atUs)) - FAULT_MARGIN_US;
  }

  /** Whether each node has the counts that its peers had two rounds after the last request. */
  #doNodesAgree(lastRequestUs: number): boolean {
    const maxLagUs = this.#world.time.nowUs - lastRequestUs - (2 * this.#marginUs) / ROUNDS;
    return this.#world.nodes.every((node) => {
      const { lagMs = 0, keysWaiting = 0 } = node.gossip() ?? {};
      return node.pending === 0 && keysWaiting === 0 && 1_000 * lagMs <= maxLagUs;
    });
  }
}
