// The "bound" check: no key may exceed its limits by more than docs/measurements/bounds.md allows.
// In an outage of the store, "local" and "share" have a bound on each node. Requests that "allow" lets pass have none.

import { type CompiledLimit, nameOfPart, type Policy, partOfLimit } from "tidegate/internal";
import type { Subject } from "../measure/subject.ts";
import { formatUnits } from "../reports/counts.ts";
import type { CheckResult } from "../reports/report.ts";
import { listFailovers } from "../scenario/faults.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import type { GrantedLease, LeaseReturn } from "../world/simulated-store.ts";
import { sum } from "../world/sums.ts";
import { GossipBound } from "./gossip-bound.ts";
import { type Allowed, accountOf, judge, roundedUp } from "./judge.ts";
import { keepsUnits, leaseUs, maxDebt, minRemaining, withOvershoot } from "./lease-allowance.ts";
import { findExcess } from "./limit-account.ts";
import { countSharing, limitInRegion } from "./node-limits.ts";

/** Totals of a run. */
export interface Totals {
  readonly allowedUnits: number;
  readonly idealUnits: number;
  /** By part, units whose debit is missing in the store because of a failover. */
  readonly lostUnits: ReadonlyMap<string, number>;
  /** See SimulatedStore. */
  readonly movedShares?: number;
  readonly leases?: readonly GrantedLease[];
  readonly returns?: readonly LeaseReturn[];
}

/** Returns the units of a key that remain in the store. */
export type Remaining = (policy: Policy, key: string) => number;

/** Records the allowed requests during a run, and checks them against the limits at its end. */
export class BoundCheck {
  readonly #subject: Subject;
  readonly #failovers;
  readonly #gossipBound: GossipBound;
  /** The times at which the store comes back empty. */
  readonly #emptiedUs: readonly number[];
  readonly allowed: Allowed[] = [];
  /** The requests that nodes allowed by their own count, without the store. */
  readonly #fallbacks: Allowed[] = [];
  /** Time of the first request of each part. */
  readonly #sinceUs = new Map<string, number>();
  #degradedUnits = 0;
  #hasSeveralParts = false;

  constructor(subject: Subject) {
    const { scenario, startUs } = subject;
    this.#subject = subject;
    this.#gossipBound = new GossipBound(subject);
    this.#failovers = listFailovers(scenario.faults, startUs);
    this.#emptiedUs = scenario.faults
      .filter(({ forgets }) => forgets)
      .map(({ untilUs }) => startUs + untilUs);
  }

  answered({ request, decision, node, life, parts, endUs, decidedUs }: DecidedRequest): void {
    const { coordination } = this.#subject.configuration;
    const askedUs = this.#subject.startUs + request.atUs;
    for (const name of parts.map(nameOfPart))
      this.#sinceUs.set(name, Math.min(askedUs, this.#sinceUs.get(name) ?? askedUs));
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
    };
    if (coordination === "local" || decision.source === "fallback") {
      // A node starts anew after a restart, and a clock step can start a new window early.
      allowed.group = `${node.index}:${life}:${node.steps}`;
      allowed.atUs = node.clockUs;
    } else if (coordination === "central") {
      // If the store comes back empty, counting starts anew.
      allowed.group = String(this.#emptiedUs.filter((atUs) => atUs <= decidedUs).length);
    }
    const isDegraded = decision.source === "fail-open" || decision.source === "fallback";
    if (isDegraded) this.#degradedUnits += request.units;
    if (decision.source === "fail-open") return;
    this.#hasSeveralParts ||= parts.length > 1;
    for (const part of parts)
      (isDegraded ? this.#fallbacks : this.allowed).push({ ...part, ...allowed });
  }

  verdict(totals: Totals): CheckResult {
    this.allowed.sort((one, other) => one.atUs - other.atUs);
    const fallback = this.#fallback(totals);
    if (!fallback.held) return fallback;
    switch (this.#subject.configuration.coordination) {
      case "local":
        return this.#local(totals);
      case "central":
        return this.#central();
      case "hybrid":
        return this.#hybrid(totals);
      case "gossip":
        return this.#gossip();
    }
  }

  /** Returns the units that the store is missing although no node holds a lease. Call it after `verdict`. */
  missingUnits(remaining: Remaining, nowUs: number): number {
    const subject = this.#subject;
    if (subject.configuration.coordination !== "hybrid" || !keepsUnits(subject)) return 0;
    let missing = 0;
    for (const requests of Map.groupBy(this.allowed, nameOfPart).values()) {
      const { policy, key } = requests[0]!;
      missing = Math.max(
        missing,
        minRemaining(subject, policy, requests, nowUs) - remaining(policy, key),
      );
    }
    return missing;
  }

  /** Each node applies the limits by its own clock. A single node without faults must allow as much as the ideal. */
  #local({ allowedUnits, idealUnits }: Totals): CheckResult {
    const { nodes, faults, clockSkewMs } = this.#subject.scenario;
    const isAlone = nodes === 1 && faults.length === 0 && clockSkewMs === 0;
    if (isAlone && allowedUnits !== idealUnits) {
      const detail = `one node alone allowed ${formatUnits(allowedUnits)}, the ideal ${formatUnits(idealUnits)}`;
      return { check: "bound", held: false, detail };
    }
    return judge(this.#subject, {
      histories: [this.allowed],
      excessOf: (limit, requests) => findExcess(limit, requests, { beyond: 0 }),
      scope: isAlone ? "on the single node, as in the ideal" : "on each node",
    });
  }

  /**
   * Without the store, each node keeps the whole limit, or its share. A cost above the share comes on top. So do the
   * node's leases if a request has several parts, because the fallback counts only those that no lease covers.
   */
  #fallback({ leases = [] }: Totals): CheckResult {
    const leasesByPart = Map.groupBy(this.#hasSeveralParts ? leases : [], nameOfPart);
    const subject = this.#subject;
    const isShare = subject.configuration.policy.onStoreFailure === "share";
    return judge(subject, {
      histories: [this.#fallbacks],
      excessOf: (whole, requests) => {
        const { node } = requests[0]!;
        const nodes = isShare ? countSharing(subject, node).min : 1;
        const limit = partOfLimit(limitInRegion(subject, whole, node), 1, nodes);
        const largest = requests.reduce((max, { cost }) => Math.max(max, cost), 0);
        const leasesOfPart = leasesByPart.get(nameOfPart(requests[0]!)) ?? [];
        const leased = sum(leasesOfPart.map((lease) => (lease.node === node ? lease.cost : 0)));
        return findExcess(limit, requests, {
          beyond: leased + (isShare && largest > limit.limit ? largest : 0),
        });
      },
      scope: `${isShare ? "in the share of" : "on"} a node without the store`,
    });
  }

  /** All nodes together stay within the limits, by the store's clock. Units that a failover lost may be used again. */
  #central(): CheckResult {
    const earlier: Allowed[][] = [];
    let kept = this.allowed;
    for (const { keptUs, atUs: failedUs } of this.#failovers) {
      earlier.push(kept.filter(({ atUs }) => atUs <= failedUs));
      kept = kept.filter(({ atUs }) => atUs <= keptUs || atUs > failedUs);
    }
    const unitsOf = (history: readonly Allowed[]) => sum(history.map(({ cost }) => cost));
    return judge(this.#subject, {
      histories: [kept, ...earlier],
      excessOf: (limit, requests) =>
        findExcess(limit, requests, { beyond: roundedUp(this.#subject, limit) }),
      scope: `on all nodes together${this.#describeExceptions(unitsOf(this.allowed) - unitsOf(kept))}`,
    });
  }

  /** Like "central", but nodes can spend a lease until it expires, even if the store has lost its data since. */
  #hybrid({ lostUnits, movedShares = 0 }: Totals): CheckResult {
    const { policy } = this.#subject.configuration;
    const options = policy.minCredit > 0 ? "maxOvershoot, minCredit" : "maxOvershoot";
    const extra = `${policy.maxOvershoot > 0 ? `${options} and ` : ""}units in unexpired leases`;
    return judge(this.#subject, {
      histories: [this.allowed],
      excessOf: (limit, requests) => {
        const part = nameOfPart(requests[0]!);
        // If the store lost a debit, the units can be spent from the lease and once more from the store.
        const lost = 2 * this.#emptiedUs.length * limit.limit + (lostUnits.get(part) ?? 0);
        const bound = withOvershoot(policy, limit);
        const debt = maxDebt(policy, limit, countSharing(this.#subject, requests[0]!.node).max);
        // The bound includes the credit of maxOvershoot, but neither that of minCredit nor that of new nodes.
        const credit = (1 + movedShares) * debt - policy.maxOvershoot * limit.limit;
        const beyond = (bound === limit ? 0 : credit) + roundedUp(this.#subject, limit) + lost;
        const sinceUs = this.#sinceUs.get(part)!;
        return findExcess(bound, requests, { beyond, holdUs: leaseUs(policy), sinceUs });
      },
      scope: `on all nodes together, plus ${extra}${this.#describeExceptions(sum(lostUnits.values()))}`,
    });
  }

  /** The bound of gossip depends on the traffic, so the verdict also has the excess over the limits themselves. */
  #gossip(): CheckResult {
    const largest = new Map<CompiledLimit, number>();
    for (const requests of Map.groupBy(this.allowed, accountOf).values()) {
      for (const limit of requests[0]!.policy.limits) {
        const { units } = findExcess(limit, requests, {
          beyond: roundedUp(this.#subject, limit),
        });
        largest.set(limit, Math.max(units, largest.get(limit) ?? 0));
      }
    }
    const max = formatUnits(Math.floor(Math.max(0, ...largest.values())));
    const verdict = judge(this.#subject, {
      histories: [this.allowed],
      excessOf: (limit, requests) => this.#gossipBound.findExcess(limit, requests),
      scope: `on nodes that reach each other, plus units within the lag; the largest excess was ${max}`,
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
