// The "fairness" check: nodes with equal traffic allow equal shares of it. Measured by Jain's index over the allowed
// share of each node. Source: Jain, Chiu, Hawe, "A quantitative measure of fairness" (1984).

import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../report.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import { sum } from "../world/sums.ts";

/** Lowest index that passes. 1 means equal shares; 1 / n means that one of n nodes gets everything. */
const MIN_INDEX = 0.9;

/** Fewer allowed units per node are not checked: the result would be mostly chance. */
const MIN_UNITS = 200;

/** Shorter runs, in windows or bucket refills, are not checked: the first window or full bucket would dominate. */
const MIN_WINDOWS = 5;

/** The node with the least load must have more than this share of the busiest one's. */
const MIN_LOAD_RATIO = 0.8;

/** If the limits allow this share of the load or more, the nodes hardly compete for units. */
const MAX_ALLOWED_SHARE = 0.9;

/** Records the requested and allowed units of each node. */
export class FairnessCheck {
  readonly #setup: RunSetup;
  readonly #requested: number[];
  readonly #allowed: number[];

  constructor(setup: RunSetup) {
    const zeros = () => new Array<number>(setup.scenario.nodes).fill(0);
    this.#setup = setup;
    this.#requested = zeros();
    this.#allowed = zeros();
  }

  answered({ request, decision, node }: DecidedRequest): void {
    this.#requested[node.index]! += request.units;
    if (decision.allowed) this.#allowed[node.index]! += request.units;
  }

  /** Returns undefined if the nodes do not have equal traffic, or if the limits hardly deny anything. */
  verdict(): CheckResult | undefined {
    if (!this.#areNodesAlike() || !this.#isLoadSuitable()) return undefined;

    const shares = this.#allowed.map((units, node) => units / this.#requested[node]!);
    const index = sum(shares) ** 2 / (shares.length * sum(shares.map((share) => share ** 2)));
    const percent = (share: number) => `${(100 * share).toFixed(1)} %`;
    const detail =
      `Jain's fairness index of the nodes is ${index.toFixed(3)}, must be at least ${MIN_INDEX}; the nodes allowed ` +
      `${percent(Math.min(...shares))} to ${percent(Math.max(...shares))} of their load`;
    return { check: "fairness", held: index >= MIN_INDEX, detail };
  }

  #isLoadSuitable(): boolean {
    const requested = sum(this.#requested);
    const allowed = sum(this.#allowed);
    const minLoad = Math.min(...this.#requested);
    const isBalanced = minLoad > MIN_LOAD_RATIO * Math.max(...this.#requested);
    const isLimited = allowed < MAX_ALLOWED_SHARE * requested;
    return isBalanced && isLimited && minLoad * (allowed / requested) >= MIN_UNITS;
  }

  /** Whether all nodes are in one region and get the same share of every key, without faults. */
  #areNodesAlike(): boolean {
    const { nodes, faults, regions, traffic, clockSkewMs, durationUs } = this.#setup.scenario;
    const { limits } = this.#setup.configuration;

    // If clocks differ, a window starts earlier on some nodes, and these take most of its units.
    const isSteady = limits.every(({ algorithm }) => algorithm === "token-bucket");
    if (clockSkewMs > 0 && !isSteady) return false;
    // The units that are available at the start go to the first nodes that ask.
    if (limits.some(({ windowUs }) => durationUs < MIN_WINDOWS * windowUs)) return false;

    const isEven = traffic.every(({ spread, weights }) => {
      return spread !== "by-key" && weights.every((weight) => weight === weights[0]);
    });
    const isOneRegion = regions.every((region) => region === regions[0]);
    return nodes > 1 && faults.length === 0 && isEven && isOneRegion;
  }
}
