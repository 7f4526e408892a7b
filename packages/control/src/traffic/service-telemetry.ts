// The counters of a node. They are plain numbers, which costs some tens of nanoseconds per decision, and become
// metrics only in a scrape. Labels come from the configuration, and their number is bounded. Keys are never labels.

import type { CircuitChange, Cost, Crossing, Decision, Warning } from "tidegate";
import { isCounted } from "tidegate";
import type { GossipMessage, GossipStatus, InternalTelemetry, PeerChange } from "tidegate/internal";
import { type CounterName, DEGRADED_MODES, SOURCE_INDEX, SOURCES } from "tidegate/internal/options";
import { toMs } from "../base/dates.ts";
import type { Logger } from "../base/logger.ts";
import { mapSteps, type Steps } from "../base/slices.ts";
import { systemTimers } from "../base/timers.ts";
import { DistinctKeys, hashOf } from "./distinct-keys.ts";
import type { GossipCounts } from "./gossip-counts.ts";
import { isStored, type PolicyFacts } from "./policy-facts.ts";
import { StoreCircuits } from "./store-circuits.ts";
import type { PolicyTally } from "./tally.ts";
import type { Traffic } from "./traffic.ts";
import { type PolicyCounts, WatchedPolicies } from "./watched-policies.ts";

/** By the index of a source. These two tables save work in each decision. */
const IS_DEGRADED = SOURCES.map((source) => source in DEGRADED_MODES);

/** The name that stands for the limit in a denial that no limit has decided. */
const DENIAL_REASONS = SOURCES.map((source) =>
  source === "fail-closed" || source === "overload" ? `(${source})` : undefined,
);

/** The components of the node that receive some of the events. */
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

interface DenialLog {
  add(decision: Decision, cost: Cost): void;
  addQuota(policy: string, key: string, count: number): void;
}

/** Counts the events of the library in memory. */
export class ServiceTelemetry implements InternalTelemetry {
  readonly #watched = new WatchedPolicies();
  readonly #listeners: NodeListeners;
  #rotations = 0;

  readonly policies = this.#watched.byName;
  readonly keys = new DistinctKeys();
  /** Calls to the store, by operation. */
  readonly storeCalls = new Map<string, { ok: number; error: number }>();
  readonly circuits: StoreCircuits;
  /** The last loss of counts that this node has noticed. */
  loss: { readonly atMs: number; readonly reason: string } | undefined;

  /** The node sets this if `log.denials` is on. */
  denialLog: DenialLog | undefined;
  /** The Recorder sets this if the history is on. It receives the traffic of each ten seconds. */
  rotated: ((tallies: readonly PolicyTally[]) => void) | undefined;

  /** @param policies all configured policies; their counters start at 0 before the first request. */
  constructor(policies: Readonly<Record<string, PolicyFacts>>, listeners: NodeListeners = {}) {
    this.circuits = listeners.circuits ?? new StoreCircuits();
    this.#listeners = listeners;
    for (const operation of listStoreOperations(Object.values(policies))) {
      this.storeCalls.set(operation, { ok: 0, error: 0 });
    }
    for (const [name, facts] of Object.entries(policies)) this.setPolicy(name, facts);
  }

  /** Adds or changes a policy; without facts, removes it. */
  setPolicy(name: string, facts: PolicyFacts | undefined): void {
    if (facts === undefined) this.#watched.delete(name);
    else this.#watched.set(name, facts);
  }

  /** Call this every ten seconds, aligned to the wall clock, so that each interval is one step of the history. */
  rotate(): void {
    this.keys.rotate();
    const tallies = this.#watched.rotate();
    this.rotated?.(tallies);

    this.#rotations += 1;
    if (this.#rotations % ROTATIONS_PER_ROUND === 0) this.#watched.chooseBusiest();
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

    const { key } = decision;
    const hash = hashOf(key);
    const traffic = policy.ensureTraffic();
    this.keys.add(hash);
    if (IS_DEGRADED[source]) traffic.countDegraded();
    if (decision.allowed) {
      traffic.allow(key, hash, cost);
    } else {
      counts.totals.hits += 1;
      traffic.deny(key, hash, DENIAL_REASONS[source] ?? decision.limitName, cost);
      this.denialLog?.add(decision, byUnit ?? cost);
    }
  }

  /** If a request checks several policies, its decision may name another policy than the one in shadow mode. */
  #countShadowDenials(decision: Decision): void {
    for (const part of decision.parts ?? [decision]) {
      if (!part?.shadow) continue;
      this.count("shadow_denied", part.policy);
      this.#trafficOf(part.policy).wouldDeny(part.key);
    }
  }

  /** Adds the units that a request has taken from a policy other than that of its decision. */
  alsoCharged(policy: string, key: string, cost: number): void {
    this.#trafficOf(policy).allow(key, hashOf(key), cost);
  }

  /**
   * Adds a decision that is not counted as a request of its own.
   * @param isAllowed whether it belongs to an allowed request, which counts under another policy.
   */
  alsoUsed(decision: Decision, units: number, isAllowed: boolean): void {
    const { policy, key } = decision;
    if (isAllowed && decision.shadow) this.#countShadowDenials(decision);

    const spent = isCounted(decision) ? units : 0;
    const requests = isAllowed ? 1 : 0;
    if (requests > 0 || spent > 0) this.#trafficOf(policy).allow(key, hashOf(key), spent, requests);
  }

  /** Adds the requests that an Envoy has decided by its quota. Each costs one unit. */
  quotaReported(name: string, key: string, { allowed, denied }: PolicyCounts["quota"]): void {
    const policy = this.#watched.find(name);
    policy.requests += allowed + denied;
    policy.counts.quota.allowed += allowed;
    policy.counts.quota.denied += denied;
    if (allowed > 0) policy.ensureTraffic().allow(key, hashOf(key), allowed, allowed);
    if (denied > 0) policy.ensureTraffic().deny(key, hashOf(key), "(quota)", 1, denied);
  }

  storeCalled(operation: string, status: "ok" | "error"): void {
    let calls = this.storeCalls.get(operation);
    if (calls === undefined) {
      calls = { ok: 0, error: 0 };
      this.storeCalls.set(operation, calls);
    }
    calls[status] += 1;
  }

  count(name: CounterName, policy: string): void {
    const watched = this.#watched.find(policy);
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
    if (code === "TIDEGATE_STORE_LOST_DATA") {
      this.lost("Redis was restarted, flushed, replaced or restored");
    }

    const loggedCause =
      code === "TIDEGATE_STORE_FAILED" ? this.#listeners.loggedCause?.() : undefined;
    if (loggedCause && message.includes(loggedCause)) return;
    this.#listeners.logger?.warn({ code }, message);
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

  #trafficOf(policy: string): Traffic {
    return this.#watched.find(policy).ensureTraffic();
  }
}

/** Returns the Redis operations that these policies need, so that their series exist before the first call. */
function listStoreOperations(policies: readonly PolicyFacts[]): string[] {
  const stored = policies.filter(isStored);
  if (stored.length === 0) return [];

  const operations = ["evalsha", "eval", "ping"];
  // Nodes announce themselves only if a policy divides its limits or its overshoot by their number.
  const countsNodes = stored.some(
    ({ onStoreFailure, source }) => onStoreFailure === "share" || source === "credit",
  );
  return countsNodes ? [...operations, "announce"] : operations;
}
