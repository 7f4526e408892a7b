// The "bound" check: no key may exceed its limits by more than docs/measurements/bounds.md allows.
// In an outage of the store, "local" and "share" have a bound on each node. Requests that "allow" lets pass have none.

import { type CompiledLimit, nameOfPart, partOfLimit } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatUnits } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import { listFailovers } from "../scenario/faults.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import { sum } from "../world/sums.ts";
import { findCreditExcess, maxTotalDebt } from "./credit-allowance.ts";
import { GossipBound } from "./gossip-bound.ts";
import { type AllowedPart, accountOf, judge, roundedUp } from "./judge.ts";
import { findExcess } from "./usage-counters.ts";
import { countSharing, limitInRegion } from "./node-limits.ts";

/** Totals of a run. */
export interface Totals {
  readonly allowedUnits: number;
  readonly idealUnits: number;
  /** By part, units whose debit is missing in the store because of a failover. */
  readonly lostUnits: ReadonlyMap<string, number>;
  /** See SimulatedStore. */
  readonly movedShares?: number;
}

/** Records the allowed requests during a run, and checks them against the limits at its end. */
export class BoundCheck {
  readonly #setup: RunSetup;
  readonly #failovers;
  readonly #gossipBound: GossipBound;
  /** The times at which the store comes back empty. */
  readonly #emptiedUs: readonly number[];
  readonly allowed: AllowedPart[] = [];
  /** The requests that nodes allowed by their own count, without the store. */
  readonly #fallbacks: AllowedPart[] = [];
  #degradedUnits = 0;

  constructor(setup: RunSetup) {
    const { scenario, startUs } = setup;
    this.#setup = setup;
    this.#gossipBound = new GossipBound(setup);
    this.#failovers = listFailovers(scenario.faults, startUs);
    this.#emptiedUs = scenario.faults
      .filter(({ forgets }) => forgets)
      .map(({ untilUs }) => startUs + untilUs);
  }

  answered({ request, decision, node, generation, parts, endUs, decidedUs }: DecidedRequest): void {
    const { coordination } = this.#setup.configuration;
    if (!decision.allowed) return;
    const origin =
      coordination === "gossip" ? this.#gossipBound.originOf(node, decidedUs) : undefined;
    const allowed = {
      node: node.index,
      group: "",
      atUs: decidedUs,
      trueUs: decidedUs,
      endUs,
      origin,
      isOnCredit: decision.source === "credit",
    };
    if (coordination === "local" || decision.source === "fallback") {
      // A node starts anew after a restart, and a clock step can start a new window early.
      allowed.group = `${node.index}:${generation}:${node.steps}`;
      allowed.atUs = node.clockUs;
    } else if (coordination !== "gossip") {
      // If the store comes back empty, counting starts anew.
      allowed.group = String(this.#emptiedUs.filter((atUs) => atUs <= decidedUs).length);
    }
    const isDegraded = decision.source === "fail-open" || decision.source === "fallback";
    if (isDegraded) this.#degradedUnits += request.units;
    if (decision.source === "fail-open") return;
    for (const part of parts)
      (isDegraded ? this.#fallbacks : this.allowed).push({ ...part, ...allowed });
  }

  verdict(totals: Totals): CheckResult {
    this.allowed.sort((one, other) => one.atUs - other.atUs);
    const fallback = this.#fallback();
    if (!fallback.held) return fallback;
    switch (this.#setup.configuration.coordination) {
      case "local":
        return this.#local(totals);
      case "central":
        return this.#central(this.allowed);
      case "hybrid":
        return this.#hybrid(totals);
      case "gossip":
        return this.#gossip();
    }
  }

  /** Each node applies the limits by its own clock. A single node without faults must allow as much as the ideal. */
  #local({ allowedUnits, idealUnits }: Totals): CheckResult {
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
  #fallback(): CheckResult {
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
  #central(allowed: readonly AllowedPart[]): CheckResult {
    const earlier: AllowedPart[][] = [];
    let kept = allowed;
    for (const { keptUs, atUs: failedUs } of this.#failovers) {
      earlier.push(kept.filter(({ atUs }) => atUs <= failedUs));
      kept = kept.filter(({ atUs }) => atUs <= keptUs || atUs > failedUs);
    }
    const unitsOf = (history: readonly AllowedPart[]) => sum(history.map(({ cost }) => cost));
    return judge(this.#setup, {
      histories: [kept, ...earlier],
      excessOf: (limit, requests) => findExcess(limit, requests, roundedUp(this.#setup, limit)),
      scope: `on all nodes together${this.#describeExceptions(unitsOf(allowed) - unitsOf(kept))}`,
    });
  }

  /** The store's decisions keep the bound of "central". Credit comes on top, if the limits get any. */
  #hybrid({ lostUnits, movedShares = 0 }: Totals): CheckResult {
    const setup = this.#setup;
    const policies = new Set(this.allowed.map(({ policy }) => policy));
    const debts = new Map(
      Array.from(policies, (policy) => [policy, maxTotalDebt(setup, policy)]),
    );
    const hasCredit = ({ policy }: AllowedPart) => debts.get(policy)! > 0;
    const counted = this.allowed.filter((part) => !(part.isOnCredit && hasCredit(part)));
    const exact = this.#central(counted);
    if (!exact.held || counted.length === this.allowed.length) return exact;
    const { maxOvershoot, minCredit } = setup.configuration.policy;
    const options = minCredit > 0 ? "maxOvershoot and minCredit" : "maxOvershoot";
    return judge(setup, {
      histories: [this.allowed.filter(hasCredit)],
      excessOf: (limit, requests) => {
        const part = requests[0]!;
        const debt = (1 + movedShares) * debts.get(part.policy)!;
        const beyond = debt + roundedUp(setup, limit) + (lostUnits.get(nameOfPart(part)) ?? 0);
        return findCreditExcess(limit, requests, { maxOvershoot, beyond });
      },
      scope: `on all nodes together, plus ${options}${this.#describeExceptions(sum(lostUnits.values()))}`,
    });
  }

  /** The bound of gossip depends on the traffic, so the verdict also has the excess over the limits themselves. */
  #gossip(): CheckResult {
    const largest = new Map<CompiledLimit, number>();
    for (const requests of Map.groupBy(this.allowed, accountOf).values()) {
      for (const limit of requests[0]!.policy.limits) {
        const { units } = findExcess(limit, requests, roundedUp(this.#setup, limit));
        largest.set(limit, Math.max(units, largest.get(limit) ?? 0));
      }
    }
    const max = formatUnits(Math.floor(Math.max(0, ...largest.values())));
    const credit = this.#setup.configuration.policy.takesCredit ? " or on credit" : "";
    const verdict = judge(this.#setup, {
      histories: [this.allowed],
      excessOf: (limit, requests) =>
        this.#gossipBound.findExcess(limit, requests, requests[0]!.policy),
      scope: `on nodes that reach each other, plus units within the lag${credit}; the largest excess was ${max}`,
    });
    const excesses = Array.from(largest, ([{ algorithm, limit, windowUs }, units]) => {
      return { algorithm, limit, windowMs: windowUs / 1_000, units };
    });
    return { ...verdict, excesses };
  }

  #describeExceptions(lostUnits: number): string {
    const lost = lostUnits === 0 ? "" : `, plus ${formatUnits(lostUnits)} lost in a failover`;
    if (this.#degradedUnits === 0) return lost;
    return `${lost}; the failure policy allowed ${formatUnits(this.#degradedUnits)} more`;
  }
}
