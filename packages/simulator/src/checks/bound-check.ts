// The "bound" check: no key may exceed its limits by more than docs/measurements/bounds.md allows.
// Each coordination has its own bound. In an outage of the store, `onStoreFailure` applies instead: "local" and "share"
// have a bound on each node, and "allow" has none.

import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../reports/report.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import {
  judgeCentral,
  judgeFallbacks,
  judgeGossip,
  judgeHybrid,
  judgeLocal,
  type Totals,
} from "./coordination-bounds.ts";
import { GossipBound } from "./gossip-bound.ts";
import type { AllowedPart } from "./judge.ts";

/** Records the allowed requests during a run, and checks them against the limits at its end. */
export class BoundCheck {
  readonly #setup: RunSetup;
  readonly #gossipBound: GossipBound;
  /** The times at which the store comes back empty. */
  readonly #emptiedUs: readonly number[];
  /** The requests that were allowed in normal operation, in the order of their answers. */
  readonly #allowed: AllowedPart[] = [];
  /** The requests that nodes allowed by their own count, without the store. */
  readonly #fallbacks: AllowedPart[] = [];
  /** The units that `onStoreFailure` has allowed. */
  #degradedUnits = 0;

  constructor(setup: RunSetup) {
    const { scenario, startUs } = setup;
    this.#setup = setup;
    this.#gossipBound = new GossipBound(setup);
    this.#emptiedUs = scenario.faults
      .filter(({ forgets }) => forgets)
      .map(({ untilUs }) => startUs + untilUs);
  }

  answered({ request, decision, node, generation, parts, endUs, decidedUs }: DecidedRequest): void {
    const { allowed, source } = decision;
    if (!allowed) return;
    if (source === "fail-open" || source === "fallback") this.#degradedUnits += request.units;
    if (source === "fail-open") return;

    const { coordination } = this.#setup.configuration;
    const isCountedByNode = coordination === "local" || source === "fallback";
    // Requests count together if they have the same group. A node begins a new one when it restarts, and when its clock
    // is set, which can end a window early.
    const group = isCountedByNode
      ? `node ${node.index}, generation ${generation}, clock step ${node.clockSteps}`
      : `cluster, after ${this.#countDataLosses(decidedUs)} data losses`;
    const details = {
      node: node.index,
      group,
      atUs: isCountedByNode ? node.clockUs : decidedUs,
      trueUs: decidedUs,
      endUs,
      origin:
        coordination === "gossip" ? this.#gossipBound.recordOrigin(node, decidedUs) : undefined,
      isOnCredit: source === "credit",
    };

    const history = source === "fallback" ? this.#fallbacks : this.#allowed;
    for (const part of parts) history.push({ ...part, ...details });
  }

  /** Returns how often the store has come back empty so far. Gossip has no store. */
  #countDataLosses(nowUs: number): number {
    if (this.#setup.configuration.coordination === "gossip") return 0;
    return this.#emptiedUs.filter((atUs) => atUs <= nowUs).length;
  }

  /** Returns the requests that were allowed in normal operation, in order of time. */
  listAllowed(): AllowedPart[] {
    return this.#allowed.toSorted((a, b) => a.atUs - b.atUs);
  }

  verdict(totals: Totals): CheckResult {
    const setup = this.#setup;
    const fallback = judgeFallbacks(setup, this.#fallbacks);
    if (!fallback.held) return fallback;

    const run = {
      ...totals,
      setup,
      allowed: this.listAllowed(),
      degradedUnits: this.#degradedUnits,
    };
    switch (setup.configuration.coordination) {
      case "local":
        return judgeLocal(run);
      case "central":
        return judgeCentral(run);
      case "hybrid":
        return judgeHybrid(run);
      case "gossip":
        return judgeGossip(run, this.#gossipBound);
    }
  }
}
