// The counters and the traffic of each policy. Only the busiest policies have series of metrics and rankings of keys;
// the events of all others go to one shared set of counters. So the memory and the size of a scrape are bounded.

import {
  type CounterName,
  listCounters,
  REMAINING_BOUNDS,
  SOURCES,
} from "tidegate/internal/options";
import { PlainHistogram } from "../base/plain-histogram.ts";
import { BusiestPolicies, OTHER_POLICIES } from "./busiest-policies.ts";
import { MAX_KEYS } from "./key-rankings.ts";
import { collectPolicyFacts, isStored, type PolicyFacts } from "./policy-facts.ts";
import type { PolicyTally } from "./tally.ts";
import { Traffic } from "./traffic.ts";

/** The counters under one value of the label `policy`. */
export class PolicyCounts {
  /** They decide which series are exported. */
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

class WatchedPolicy {
  readonly name: string;
  /** The counters under its name. They keep their values while it is not among the busiest. */
  readonly dedicated: PolicyCounts;
  /** The counters that receive its events: the dedicated ones, or the shared ones. */
  counts: PolicyCounts;
  /** Undefined before the first request, because it needs much memory. */
  traffic: Traffic | undefined;
  /** Requests since the busiest policies were last chosen. */
  requests = 0;
  /** How often its store in memory was full. */
  overflows = 0;

  constructor(name: string, facts: PolicyFacts) {
    this.name = name;
    this.dedicated = new PolicyCounts(facts);
    this.counts = this.dedicated;
  }

  ensureTraffic(): Traffic {
    if (this.traffic === undefined) {
      this.traffic = new Traffic(this.name, { isDetailed: this.counts === this.dedicated });
      this.traffic.setBlockMs(this.dedicated.facts.blockMs);
    }
    return this.traffic;
  }
}

export class WatchedPolicies {
  readonly byName = new Map<string, WatchedPolicy>();
  readonly #busiest = new BusiestPolicies();
  /** The shared counters. Undefined until a policy needs them. */
  #others: PolicyCounts | undefined;
  /** Takes the events of policies that are not configured. Never exported: labels come from the configuration. */
  readonly #unknown = new WatchedPolicy("", collectPolicyFacts({ limits: [] }, "local"));
  /** Most requests use the same policy as the one before, so the last lookup is cached. */
  #lastName = "";
  #last = this.#unknown;

  find(name: string): WatchedPolicy {
    if (name === this.#lastName) return this.#last;
    this.#lastName = name;
    this.#last = this.byName.get(name) ?? this.#unknown;
    return this.#last;
  }

  set(name: string, facts: PolicyFacts): void {
    let policy = this.byName.get(name);
    if (policy === undefined) {
      policy = new WatchedPolicy(name, facts);
      this.byName.set(name, policy);
      this.#busiest.add(name);
    }
    policy.dedicated.facts = facts;
    policy.traffic?.setBlockMs(facts.blockMs);
    this.#assignCounters(policy);
    this.#forgetLastLookup();
  }

  delete(name: string): void {
    this.byName.delete(name);
    this.#busiest.delete(name);
    this.#forgetLastLookup();
  }

  /** Returns the counters by their label. They include the busiest policies of the last round and of the next. */
  series(): Map<string, PolicyCounts> {
    const series = new Map<string, PolicyCounts>();
    for (const [name, { dedicated }] of this.byName) {
      if (this.#busiest.isShown(name)) series.set(name, dedicated);
    }
    if (this.#others !== undefined) series.set(OTHER_POLICIES, this.#others);
    return series;
  }

  /** Ends the current interval, and returns the tally of each policy that had requests. */
  rotate(): PolicyTally[] {
    const tallies: PolicyTally[] = [];
    let deniedKeys = 0;
    for (const { traffic } of this.byName.values()) {
      const tally = traffic?.rotate({ hasRoom: deniedKeys < MAX_KEYS });
      if (tally === undefined) continue;
      tallies.push(tally);
      deniedKeys += tally.keys.filter(({ denied }) => denied > 0).length;
    }
    return tallies;
  }

  /** Starts a new round, and ranks the policies by their requests in the last one. */
  chooseBusiest(): void {
    this.#busiest.advance(this.byName);
    for (const policy of this.byName.values()) {
      policy.requests = 0;
      this.#assignCounters(policy);
    }
  }

  /** No policy is named "", so the next lookup of a policy misses the cache. */
  #forgetLastLookup(): void {
    this.#lastName = "";
  }

  /** Directs the events of a policy to its own counters, or to the shared ones. */
  #assignCounters(policy: WatchedPolicy): void {
    const { facts } = policy.dedicated;
    const isBusiest = this.#busiest.has(policy.name);
    if (isBusiest) {
      policy.counts = policy.dedicated;
    } else {
      this.#others ??= new PolicyCounts(facts);
      // The shared counters need the series about the store if any of their policies uses it.
      if (isStored(facts)) this.#others.facts = facts;
      policy.counts = this.#others;
    }
    policy.traffic?.setDetailed(isBusiest);
  }
}
