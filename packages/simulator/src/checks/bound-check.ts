// The "bound" check: no key may exceed its limits by more than docs/measurements/bounds.md allows.
// Each coordination has its own bound. In an outage of the store, `onStoreFailure` applies instead: "local" and "share"
// have a bound on each node, and "allow" has none.

import { type CompiledLimit, nameOfPart, partOfLimit } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatUnits } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import { listFailovers } from "../scenario/faults.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import { sum } from "../world/sums.ts";
import { findCreditExcess, maxTotalDebt } from "./credit-allowance.ts";
import { GossipBound } from "./gossip-bound.ts";
import { type AllowedPart, accountOf, judge } from "./judge.ts";
import { countSharing, limitInRegion, regionSurplus } from "./node-limits.ts";
import { findExcess } from "./usage-counters.ts";

/** Totals of a run. */
export interface Totals {
  readonly allowedUnits: number;
  readonly idealUnits: number;
  /** By counter, units whose debit is missing in the store because of a failover. */
  readonly lostUnits: ReadonlyMap<string, number>;
  /** How much of `maxOvershoot` moved between nodes that joined or left. A moved share can be spent twice. */
  readonly movedShares?: number;
}

/** Records the allowed requests during a run, and checks them against the limits at its end. */
export class BoundCheck {
  readonly #setup: RunSetup;
  readonly #gossipBound: GossipBound;
  /** The times at which the store comes back empty. */
  readonly #emptiedUs: readonly number[];
  /** The requests that were allowed in normal operation. */
  readonly allowed: AllowedPart[] = [];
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
    // A node counts anew after a restart, and a clock step can start a new window early.
    const group = isCountedByNode
      ? `${node.index}:${generation}:${node.clockSteps}`
      : this.#clusterGroupAt(decidedUs);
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

    const history = source === "fallback" ? this.#fallbacks : this.allowed;
    for (const part of parts) history.push({ ...part, ...details });
  }

  /** All nodes count together. If they use a store, they count anew each time that it comes back empty. */
  #clusterGroupAt(nowUs: number): string {
    if (this.#setup.configuration.coordination === "gossip") return "";
    return String(this.#emptiedUs.filter((atUs) => atUs <= nowUs).length);
  }

  verdict(totals: Totals): CheckResult {
    this.allowed.sort((a, b) => a.atUs - b.atUs);
    const fallback = this.#judgeFallbacks();
    if (!fallback.held) return fallback;

    switch (this.#setup.configuration.coordination) {
      case "local":
        return this.#judgeLocal(totals);
      case "central":
        return this.#judgeCentral(this.allowed);
      case "hybrid":
        return this.#judgeHybrid(totals);
      case "gossip":
        return this.#judgeGossip();
    }
  }

  /** Each node applies the limits by its own clock. A single node without faults must allow as much as the ideal. */
  #judgeLocal({ allowedUnits, idealUnits }: Totals): CheckResult {
    const { nodes, faults, clockSkewMs } = this.#setup.scenario;
    const isAlone = nodes === 1 && faults.length === 0 && clockSkewMs === 0;
    if (isAlone && allowedUnits !== idealUnits) {
      const detail = `one node alone allowed ${formatUnits(allowedUnits)}, the ideal ${formatUnits(idealUnits)}`;
      return { check: "bound", held: false, detail };
    }

    return judge(this.#setup, {
      histories: [this.allowed],
      excessOf: findExcess,
      scope: isAlone ? "on the single node, as in the ideal" : "on each node",
    });
  }

  /** Without the store, each node keeps the whole limit, or its share. A cost above the share comes on top. */
  #judgeFallbacks(): CheckResult {
    const setup = this.#setup;
    const isShare = setup.configuration.policy.onStoreFailure === "share";
    return judge(setup, {
      histories: [this.#fallbacks],
      excessOf: (whole, requests) => {
        const { node } = requests[0]!;
        const nodes = isShare ? countSharing(setup, node).min : 1;
        const limit = partOfLimit(limitInRegion(setup, whole, node), 1, nodes);
        const largest = requests.reduce((max, { cost }) => Math.max(max, cost), 0);
        return findExcess(limit, requests, isShare && largest > limit.limit ? largest : 0);
      },
      scope: `${isShare ? "in the share of" : "on"} a node without the store`,
    });
  }

  /** All nodes together stay within the limits, by the store's clock. Units that a failover lost may be used again. */
  #judgeCentral(allowed: readonly AllowedPart[]): CheckResult {
    const { scenario, startUs } = this.#setup;
    // Each server that failed had its own history. Its successor starts with the writes that were replicated.
    const earlier: AllowedPart[][] = [];
    let kept = allowed;
    for (const { keptUs, atUs: failedUs } of listFailovers(scenario.faults, startUs)) {
      earlier.push(kept.filter(({ atUs }) => atUs <= failedUs));
      kept = kept.filter(({ atUs }) => atUs <= keptUs || atUs > failedUs);
    }

    const unitsOf = (history: readonly AllowedPart[]) => sum(history.map(({ cost }) => cost));
    return judge(this.#setup, {
      histories: [kept, ...earlier],
      excessOf: (limit, requests) => findExcess(limit, requests, regionSurplus(this.#setup, limit)),
      scope: `on all nodes together${this.#describeExceptions(unitsOf(allowed) - unitsOf(kept))}`,
    });
  }

  /** The store's decisions keep the bound of "central". Credit comes on top, if the limits get any. */
  #judgeHybrid({ lostUnits, movedShares = 0 }: Totals): CheckResult {
    const setup = this.#setup;
    const policies = new Set(this.allowed.map(({ policy }) => policy));
    const debts = new Map(Array.from(policies, (policy) => [policy, maxTotalDebt(setup, policy)]));
    const maxDebtOf = ({ policy }: AllowedPart) => debts.get(policy) ?? 0;
    const mayGetCredit = (part: AllowedPart) => maxDebtOf(part) > 0;

    const withoutCredit = this.allowed.filter((part) => !(part.isOnCredit && mayGetCredit(part)));
    const central = this.#judgeCentral(withoutCredit);
    if (!central.held || withoutCredit.length === this.allowed.length) return central;

    const { maxOvershoot, minCredit } = setup.configuration.policy;
    const options = minCredit > 0 ? "maxOvershoot and minCredit" : "maxOvershoot";
    return judge(setup, {
      histories: [this.allowed.filter(mayGetCredit)],
      excessOf: (limit, requests) => {
        const first = requests[0]!;
        const debt = (1 + movedShares) * maxDebtOf(first);
        const beyond = debt + regionSurplus(setup, limit) + (lostUnits.get(nameOfPart(first)) ?? 0);
        return findCreditExcess(limit, requests, { maxOvershoot, beyond });
      },
      scope: `on all nodes together, plus ${options}${this.#describeExceptions(sum(lostUnits.values()))}`,
    });
  }

  /** The bound of gossip depends on the traffic, so the verdict also has the excess over the limits themselves. */
  #judgeGossip(): CheckResult {
    const excesses = this.#listExcessesOverLimits();
    const largest = formatUnits(Math.floor(Math.max(0, ...excesses.map(({ units }) => units))));
    const credit = this.#setup.configuration.policy.takesCredit ? " or on credit" : "";

    const verdict = judge(this.#setup, {
      histories: [this.allowed],
      excessOf: (limit, requests) =>
        this.#gossipBound.findExcess(limit, requests, requests[0]!.policy),
      scope: `on nodes that reach each other, plus units within the lag${credit}; the largest excess was ${largest}`,
    });
    return { ...verdict, excesses };
  }

  /** Returns for each limit the most units by which any key exceeded it. */
  #listExcessesOverLimits() {
    const largest = new Map<CompiledLimit, number>();
    for (const requests of Map.groupBy(this.allowed, accountOf).values()) {
      for (const limit of requests[0]!.policy.limits) {
        const { units } = findExcess(limit, requests, regionSurplus(this.#setup, limit));
        largest.set(limit, Math.max(units, largest.get(limit) ?? 0));
      }
    }
    return Array.from(largest, ([{ algorithm, limit, windowUs }, units]) => {
      return { algorithm, limit, windowMs: windowUs / 1_000, units };
    });
  }

  #describeExceptions(lostUnits: number): string {
    const lost = lostUnits === 0 ? "" : `, plus ${formatUnits(lostUnits)} lost in a failover`;
    if (this.#degradedUnits === 0) return lost;
    return `${lost}; the failure policy allowed ${formatUnits(this.#degradedUnits)} more`;
  }
}
