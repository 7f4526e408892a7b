// The counters of a node. They are plain numbers, which costs some tens of nanoseconds per decision, and become
// metrics only in a scrape. Labels come from the configuration, and their number is bounded. Keys are never labels.

import type { CircuitChange, Cost, Crossing, Decision, Warning } from "tidegate";
import { isCounted } from "tidegate";
import type { GossipMessage, GossipStatus, InternalTelemetry, PeerChange } from "tidegate/internal";
import {
  type CounterName,
  DEGRADED_MODES,
  listCounters,
  REMAINING_BOUNDS,
  SOURCE_INDEX,
  SOURCES,
} from "tidegate/internal/options";
import { toMs } from "../base/dates.ts";
import type { Logger } from "../base/logger.ts";
import { PlainHistogram } from "../base/plain-histogram.ts";
import { mapSteps, type Steps, systemTimers } from "../base/timers.ts";
import { BusiestPolicies, OTHER_POLICIES } from "./busiest-policies.ts";
import { DistinctKeys, hashOf } from "./distinct-keys.ts";
import type { GossipCounts } from "./gossip-counts.ts";
import { collectPolicyFacts, isStored, type PolicyFacts } from "./policy-facts.ts";
import { StoreCircuits } from "./store-circuits.ts";
import { MAX_KEYS, type PolicyTally } from "./tally.ts";
import { Traffic } from "./traffic.ts";

const IS_DEGRADED = SOURCES.map((source) => source in DEGRADED_MODES);

/** By source: the reason of a denial that no limit has decided. */
const REASONS = SOURCES.map((source) =>
  source === "fail-closed" || source === "overload" ? `(${source})` : undefined,
);

/** Redis operations of every service with a shared store. */
const STORE_OPERATIONS = ["evalsha", "eval", "ping"];
/** Used only if a policy divides its limits or its overshoot by the number of live nodes. */
const ANNOUNCE = "announce";

/** The parts of the node that receive some of the events. */
export interface NodeListeners {
  readonly circuits?: StoreCircuits;
  /** Undefined if no policy gossips. */
  readonly gossip?:
    | { readonly counts: GossipCounts; changed(change: PeerChange): void }
    | undefined;
  readonly overload?: { shed(): void };
  readonly logger?: Logger;
  /** Returns the outage cause that was logged already, so that warnings do not repeat it. */
  readonly loggedCause?: () => string | undefined;
}

/** The busiest policies are chosen anew each minute. */
const ROTATIONS_PER_ROUND = 6;

/** The counters under one value of the label `policy`. */
export class PolicyCounts {
  facts: PolicyFacts;
  /** Requests that Envoys have decided by their quotas. */
  readonly quota = { allowed: 0, denied: 0 };
  readonly totals = Object.fromEntries(listCounters().map(([name]) => [name, 0])) as Record<
    CounterName,
    number
  >;
  /** One counter per source, in the order of SOURCES; so is `denied`. */
  readonly allowed = new Float64Array(SOURCES.length);
  readonly denied = new Float64Array(SOURCES.length);
  readonly remaining = new PlainHistogram(REMAINING_BOUNDS);

  constructor(facts: PolicyFacts) {
    this.facts = facts;
  }
}

interface WatchedPolicy {
  readonly name: string;
  readonly own: PolicyCounts;
  /** Receives its events: `own`, or the counters of all other policies. */
  counts: PolicyCounts;
  /** Undefined before the first request. */
  traffic: Traffic | undefined;
  /** Requests in the current round of BusiestPolicies. */
  requests: number;
  overflows: number;
}

function watch(name: string, facts: PolicyFacts): WatchedPolicy {
  const own = new PolicyCounts(facts);
  return { name, own, counts: own, traffic: undefined, requests: 0, overflows: 0 };
}

/** Counts the events of the library in memory. */
export class ServiceTelemetry implements InternalTelemetry {
  readonly keys = new DistinctKeys();
  readonly policies = new Map<string, WatchedPolicy>();
  /** Calls to the store, by operation. */
  readonly storeCalls = new Map<string, { ok: number; error: number }>();
  readonly circuits: StoreCircuits;
  readonly #listeners: NodeListeners;
  /** Counts events of policies that are not configured. Never exported, because labels come from the configuration. */
  readonly #unknown = watch("", collectPolicyFacts({ limits: [] }, "local"));
  readonly #busiest = new BusiestPolicies();
  /** Counts for the policies without series of their own. Undefined until there is one. */
  #others: PolicyCounts | undefined;
  #rotations = 0;
  /** Undefined unless `log.denials` is set. */
  denialLog:
    | {
        add(decision: Decision, cost: Cost): void;
        addQuota(policy: string, key: string, count: number): void;
      }
    | undefined;
  /** The last loss of counts that this node has noticed. */
  loss: { readonly atMs: number; readonly reason: string } | undefined;
  /** Receives the traffic of each ten seconds, if the history is on. */
  rotated: ((tallies: readonly PolicyTally[]) => void) | undefined;
  #lastName = "";
  #last = this.#unknown;

  /** @param policies all configured policies; their counters start at 0 before the first request. */
  constructor(policies: Readonly<Record<string, PolicyFacts>>, listeners: NodeListeners = {}) {
    this.circuits = listeners.circuits ?? new StoreCircuits();
    this.#listeners = listeners;
    const stored = Object.values(policies).filter(isStored);
    const announces = stored.some(
      ({ onStoreFailure, source }) => onStoreFailure === "share" || source === "credit",
    );
    for (const operation of announces ? [...STORE_OPERATIONS, ANNOUNCE] : STORE_OPERATIONS) {
      if (stored.length > 0) this.storeCalls.set(operation, { ok: 0, error: 0 });
    }
    for (const [name, facts] of Object.entries(policies)) this.setPolicy(name, facts);
  }

  /** Adds or changes a policy; without facts, removes it. */
  setPolicy(name: string, facts: PolicyFacts | undefined): void {
    this.#lastName = "";
    if (facts === undefined) {
      this.policies.delete(name);
      this.#busiest.delete(name);
      return;
    }
    const policy = this.policies.get(name) ?? watch(name, facts);
    if (!this.policies.has(name)) this.#busiest.add(name);
    this.policies.set(name, policy);
    policy.own.facts = facts;
    this.#route(name, policy);
  }

  /** Call this every ten seconds, aligned to the wall clock, so that each interval is one step of the history. */
  rotate(): void {
    this.keys.rotate();
    let room = MAX_KEYS;
    const tallies = [...this.policies.values()].flatMap(({ traffic }) => {
      const tally = traffic?.rotate(room > 0);
      room -= tally?.keys.filter(({ denied }) => denied > 0).length ?? 0;
      return tally ?? [];
    });
    this.rotated?.(tallies);
    this.#rotations += 1;
    if (this.#rotations % ROTATIONS_PER_ROUND !== 0) return;
    this.#busiest.advance(this.policies);
    for (const [name, policy] of this.policies) {
      policy.requests = 0;
      this.#route(name, policy);
    }
  }

  /** Returns the traffic since the last rotation, or that of the last minute. */
  *tallies(period: "tally" | "lastMinute" = "tally"): Steps<PolicyTally[]> {
    const all = yield* mapSteps([...this.policies.values()], ({ traffic }) => traffic?.[period]());
    return all.filter((one) => one !== undefined);
  }

  #route(name: string, policy: WatchedPolicy): void {
    const isOwn = this.#busiest.has(name);
    if (!isOwn) this.#others ??= new PolicyCounts(policy.own.facts);
    policy.counts = isOwn ? policy.own : this.#others!;
    if (isStored(policy.own.facts)) policy.counts.facts = policy.own.facts;
    policy.traffic?.setDetailed(isOwn);
  }

  /** Returns the counters by their label. */
  series(): Map<string, PolicyCounts> {
    const series = new Map<string, PolicyCounts>();
    for (const [name, { own }] of this.policies)
      if (this.#busiest.isShown(name)) series.set(name, own);
    return this.#others === undefined ? series : series.set(OTHER_POLICIES, this.#others);
  }

  onDecision(decision: Decision, cost = 1, byUnit?: Cost): void {
    const policy = this.#find(decision.policy);
    const { counts } = policy;
    policy.requests += 1;
    const bySource = decision.allowed ? counts.allowed : counts.denied;
    const index = SOURCE_INDEX[decision.source];
    bySource[index] = bySource[index]! + 1;
    if (decision.soft) counts.totals.soft_limited += 1;
    if (decision.nearLimit) counts.totals.near_limit += 1;
    if (decision.shadow) this.#shadowed(decision);
    counts.remaining.observe(decision.remaining);
    const { key } = decision;
    const hash = hashOf(key);
    const traffic = trafficOf(policy);
    this.keys.add(hash);
    if (IS_DEGRADED[index]) traffic.outcomes.degraded += 1;
    if (decision.allowed) traffic.allow(key, hash, cost);
    else {
      counts.totals.hits += 1;
      traffic.deny(key, hash, REASONS[index] ?? decision.limitName, cost);
      this.denialLog?.add(decision, byUnit ?? cost);
    }
  }

  /** The decision of a list may name another policy than the one in shadow mode. */
  #shadowed(decision: Decision): void {
    for (const part of decision.parts ?? [decision]) {
      if (!part?.shadow) continue;
      this.count("shadow_denied", part.policy);
      trafficOf(this.#find(part.policy)).wouldDeny(part.key);
    }
  }

  alsoCharged(policy: string, key: string, cost: number): void {
    trafficOf(this.#find(policy)).allow(key, hashOf(key), cost);
  }

  /**
   * Adds a decision that is not counted as a request of its own.
   * @param isAllowed whether it belongs to an allowed request, which counts under another policy.
   */
  alsoUsed(decision: Decision, units: number, isAllowed: boolean): void {
    const { policy, key } = decision;
    if (isAllowed && decision.shadow) this.#shadowed(decision);
    const spent = isCounted(decision) ? units : 0;
    if (isAllowed || spent > 0)
      trafficOf(this.#find(policy)).allow(key, hashOf(key), spent, isAllowed ? 1 : 0);
  }

  quotaReported(name: string, key: string, { allowed, denied }: PolicyCounts["quota"]): void {
    const policy = this.#find(name);
    policy.requests += allowed + denied;
    policy.counts.quota.allowed += allowed;
    policy.counts.quota.denied += denied;
    if (allowed > 0) trafficOf(policy).allow(key, hashOf(key), allowed, allowed);
    if (denied > 0) trafficOf(policy).deny(key, hashOf(key), "(quota)", 1, denied);
  }

  storeCalled(operation: string, status: "ok" | "error"): void {
    if (!this.storeCalls.has(operation)) this.storeCalls.set(operation, { ok: 0, error: 0 });
    this.storeCalls.get(operation)![status] += 1;
  }

  count(name: CounterName, policy: string): void {
    const watched = this.#find(policy);
    watched.counts.totals[name] += 1;
    if (name === "memory_overflow") watched.overflows += 1;
  }

  onCircuitChange(change: CircuitChange): void {
    this.circuits.change(change);
  }

  shed(): void {
    this.#listeners.overload?.shed();
  }

  lost(reason: string): void {
    this.loss = { atMs: toMs(systemTimers.timestamp()), reason };
  }

  onWarning({ code, message }: Warning): void {
    if (code === "TIDEGATE_STORE_LOST_DATA")
      this.lost("Redis was restarted, flushed, replaced or restored");
    const cause = code === "TIDEGATE_STORE_FAILED" && this.#listeners.loggedCause?.();
    if (!cause || !message.includes(cause)) this.#listeners.logger?.warn({ code }, message);
  }

  onThreshold(crossing: Crossing): void {
    this.#listeners.logger?.info(crossing, "a key has reached a threshold");
  }

  answeredLate(decision: Decision): void {
    this.count("late_answers", decision.policy);
  }

  gossiped(event: GossipMessage): void {
    this.#listeners.gossip?.counts.gossiped(event);
  }

  peerChanged(change: PeerChange): void {
    this.#listeners.gossip?.changed(change);
  }

  gossipWatched(status: () => GossipStatus): void {
    if (this.#listeners.gossip !== undefined) this.#listeners.gossip.counts.status = status;
  }

  /** Most requests use the same policy as the one before, so the last lookup is cached. */
  #find(name: string): WatchedPolicy {
    if (name === this.#lastName) return this.#last;
    this.#lastName = name;
    this.#last = this.policies.get(name) ?? this.#unknown;
    return this.#last;
  }
}

function trafficOf(policy: WatchedPolicy): Traffic {
  policy.traffic ??= new Traffic(policy.name, policy.counts === policy.own);
  return policy.traffic;
}
