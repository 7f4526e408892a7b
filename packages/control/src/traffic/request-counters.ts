// Counts the requests of a node by policy, in plain numbers, which costs some tens of nanoseconds per decision. Each
// policy has three records:
//
//   counts     the metrics. They only rise, and keys are never their labels.
//   traffic    for the dashboard. It ranks keys, and starts anew every ten seconds.
//   requests   a single number, by which the busiest policies are chosen each minute.
//
// A request counts once, under the policy of its decision, and that updates all three records. If it has checked
// several policies, it also appears in the traffic of the others, but not in their request counts.
//
// onDecision() and alsoCharged() are hooks of the library, which gives them their names.

import type { Cost, Decision } from "tidegate";
import { isCounted } from "tidegate";
import { type CounterName, DEGRADED_MODES, SOURCE_INDEX, SOURCES } from "tidegate/internal/options";
import { mapSteps, type Steps } from "../base/slices.ts";
import { DistinctKeys, hashOf } from "./distinct-keys.ts";
import type { PolicyFacts } from "./policy-facts.ts";
import type { PolicyTally } from "./tally.ts";
import type { Traffic } from "./traffic.ts";
import { type PolicyCounts, WatchedPolicies } from "./watched-policies.ts";

/** By the index of a source. These two tables save work in each decision. */
const IS_DEGRADED = SOURCES.map((source) => source in DEGRADED_MODES);

/** The name that stands for the limit in a denial that no limit has decided. */
const DENIAL_REASONS = SOURCES.map((source) =>
  source === "fail-closed" || source === "overload" ? `(${source})` : undefined,
);

/** For the requests that an Envoy decides by its quota: the name that stands for their limit, and the cost of each. */
const QUOTA_LIMIT_NAME = "(quota)";
const QUOTA_COST = 1;

/** The busiest policies are chosen anew each minute. */
const ROTATIONS_PER_ROUND = 6;

interface DenialLog {
  add(decision: Decision, cost: Cost): void;
  addQuota(policy: string, key: string, count: number): void;
}

type RotationListener = (tallies: readonly PolicyTally[]) => void;

export class RequestCounters {
  readonly #watched = new WatchedPolicies();
  #rotations = 0;
  #rotationListener: RotationListener | undefined;

  readonly policies = this.#watched.byName;
  /** The keys of all policies. */
  readonly keys = new DistinctKeys();
  /** The node sets this if `log.denials` is on. */
  denialLog: DenialLog | undefined;
  /** Returns a key as it is recorded. The service replaces this, because a decision may have a credential. */
  hashKey = (_policy: string, key: string): string => key;

  /** Adds or changes a policy; without facts, removes it. */
  setPolicy(name: string, facts: PolicyFacts | undefined): void {
    if (facts === undefined) this.#watched.delete(name);
    else this.#watched.set(name, facts);
  }

  /** Ends the current interval. Call it every ten seconds, aligned to the wall clock like the steps of the history. */
  rotate(): void {
    this.keys.rotate();
    const tallies = this.#watched.rotate();
    this.#rotationListener?.(tallies);

    this.#rotations += 1;
    if (this.#rotations % ROTATIONS_PER_ROUND === 0) this.#watched.chooseBusiest();
  }

  /** Sets the one listener that receives the traffic of each interval. Returns a function that removes it. */
  onRotation(listener: RotationListener): () => void {
    this.#rotationListener = listener;
    return () => {
      this.#rotationListener = undefined;
    };
  }

  /** Returns the traffic since the last rotation, or that of the last minute. */
  *tallies(period: "interval" | "lastMinute" = "interval"): Steps<PolicyTally[]> {
    const tallies = yield* mapSteps([...this.policies.values()], ({ traffic }) =>
      period === "lastMinute" ? traffic?.lastMinute() : traffic?.currentInterval(),
    );
    return tallies.filter((tally) => tally !== undefined);
  }

  /** Returns the counters by their label. */
  series(): Map<string, PolicyCounts> {
    return this.#watched.series();
  }

  // Counting requests

  /**
   * Counts the request of a decision. This runs for each request, so it looks up the policy and hashes the
   * key only once.
   * @param byUnit the cost in all units, if the request has several.
   */
  onDecision(decision: Decision, cost = 1, byUnit?: Cost): void {
    const policy = this.#watched.find(decision.policy);
    const { counts } = policy;
    const source = SOURCE_INDEX[decision.source];
    const bySource = decision.allowed ? counts.allowed : counts.denied;
    policy.requests += 1;
    bySource[source]! += 1;
    if (decision.soft) counts.totals.soft_limited += 1;
    if (decision.nearLimit) counts.totals.near_limit += 1;
    if (decision.shadow) this.#countShadowDenials(decision);
    counts.remaining.observe(decision.remaining);

    const key = this.hashKey(decision.policy, decision.key);
    const hash = hashOf(key);
    const traffic = policy.ensureTraffic();
    this.keys.add(hash);
    if (IS_DEGRADED[source]) traffic.countDegraded();
    if (decision.allowed) {
      traffic.allow(key, hash, cost);
    } else {
      // A denial is a "hit" of the limit, in the name of its metric.
      counts.totals.hits += 1;
      traffic.deny(key, hash, DENIAL_REASONS[source] ?? decision.limitName, cost);
      this.denialLog?.add({ ...decision, key }, byUnit ?? cost);
    }
  }

  /** Counts the requests that an Envoy has decided by itself, within the quota that we assigned to it. */
  onQuotaReport(name: string, key: string, { allowed, denied }: PolicyCounts["quota"]): void {
    const policy = this.#watched.find(name);
    policy.requests += allowed + denied;
    policy.counts.quota.allowed += allowed;
    policy.counts.quota.denied += denied;

    const units = allowed * QUOTA_COST;
    if (allowed > 0) policy.ensureTraffic().allow(key, hashOf(key), units, allowed);
    if (denied > 0) {
      policy.ensureTraffic().deny(key, hashOf(key), QUOTA_LIMIT_NAME, QUOTA_COST, denied);
    }
  }

  // Adding to the traffic of a policy, for a request that counts under another one

  /** Adds a key that a list of requests has charged, besides the key in its decision. */
  alsoCharged(policy: string, key: string, cost: number): void {
    this.#addUse(policy, key, cost, 1);
  }

  /** Adds one check of an allowed request from Envoy. The key's traffic gets a request, and the units that it spent. */
  addAllowedCheck(decision: Decision, units: number): void {
    const { policy, key } = decision;
    if (decision.shadow) this.#countShadowDenials(decision);

    const spent = isCounted(decision) ? units : 0;
    this.#addUse(policy, key, spent, 1);
  }

  /** Adds the units that a check from Envoy has spent, but no request: that was denied, or is already counted. */
  addSpentUnits(decision: Decision, units: number): void {
    const { policy, key } = decision;
    if (isCounted(decision) && units > 0) this.#addUse(policy, key, units, 0);
  }

  // Counting other events

  /** Counts an event that has only a metric, such as an eviction. */
  count(name: CounterName, policy: string): void {
    const watched = this.#watched.find(policy);
    watched.counts.totals[name] += 1;
    if (name === "memory_overflow") watched.overflows += 1;
  }

  answeredLate(decision: Decision): void {
    this.count("late_answers", decision.policy);
  }

  /** If a request checks several policies, its decision may name another policy than the one in shadow mode. */
  #countShadowDenials(decision: Decision): void {
    for (const part of decision.parts ?? [decision]) {
      if (!part?.shadow) continue;
      this.count("shadow_denied", part.policy);
      this.#trafficOf(part.policy).wouldDeny(this.hashKey(part.policy, part.key));
    }
  }

  #addUse(policy: string, storedKey: string, units: number, requests: number): void {
    const key = this.hashKey(policy, storedKey);
    this.#trafficOf(policy).allow(key, hashOf(key), units, requests);
  }

  #trafficOf(policy: string): Traffic {
    return this.#watched.find(policy).ensureTraffic();
  }
}
