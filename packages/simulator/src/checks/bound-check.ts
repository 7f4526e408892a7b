// The "bound" check: no key may exceed its limits by more than docs/reference/bounds.md allows.
// Each coordination has its own bound. In an outage of the store, `onStoreFailure` applies instead: "local" and "share"
// have a bound on each node, and "allow" has none.

import type { RunSetup } from "../measure/run-setup.ts";
import type { CheckResult } from "../report.ts";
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

/** Who counts a request, and when. */
interface Counting {
  /** Requests count together if they have the same group. */
  readonly group: string;
  /** The time by the clock that the limits use, which on a node may be off. */
  readonly atUs: number;
}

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

  answered(decided: DecidedRequest): void {
    const { allowed, source } = decided.decision;
    if (!allowed) return;

    switch (source) {
      case "fail-open":
        this.#degradedUnits += decided.request.units;
        break;
      case "fallback":
        this.#degradedUnits += decided.request.units;
        this.#fallbacks.push(...this.#toAllowedParts(decided, countedByFallback(decided)));
        break;
      default: {
        const isLocal = this.#setup.configuration.coordination === "local";
        const counting = isLocal ? countedByNode(decided) : this.#countedByCluster(decided);
        this.#allowed.push(...this.#toAllowedParts(decided, counting));
      }
    }
  }

  /** Returns one record for each counter that the request is charged to. */
  #toAllowedParts(decided: DecidedRequest, counting: Counting): AllowedPart[] {
    const { decision, node, parts, endUs, decidedUs } = decided;
    const hasGossip = this.#setup.configuration.coordination === "gossip";
    const origin = hasGossip ? this.#gossipBound.recordOrigin(node, decidedUs) : undefined;
    const isOnCredit = decision.source === "credit";
    return parts.map((part) => {
      return {
        ...part,
        ...counting,
        node: node.index,
        trueUs: decidedUs,
        endUs,
        origin,
        isOnCredit,
      };
    });
  }

  /** The cluster begins a new group when the store has lost its data. */
  #countedByCluster({ decidedUs }: DecidedRequest): Counting {
    const group = `cluster, after ${this.#countDataLosses(decidedUs)} data losses`;
    return { group, atUs: decidedUs };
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
    const withoutStore = judgeFallbacks(setup, this.#fallbacks);
    if (!withoutStore.held) return withoutStore;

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

/** A node begins a new group when it restarts, and when its clock is set, which can end a window early. */
function countedByNode({ node, generation }: DecidedRequest): Counting {
  const group = `node ${node.index}, generation ${generation}, clock step ${node.clockSteps}`;
  return { group, atUs: node.clockUs };
}

/** An answer that arrives in time may replace the node's count by the store's, and so begins a new group. */
function countedByFallback(decided: DecidedRequest): Counting {
  const { group, atUs } = countedByNode(decided);
  return { group: `${group}, after ${decided.node.timelyAnswers} answers`, atUs };
}
