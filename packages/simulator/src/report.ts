// The report of a simulation: plain data that can be written as JSON.

import type { CoordinationName, Source } from "tidegate";
import type { FaultDetails } from "./scenario/faults.ts";
import type { MessageCounts } from "./world/simulated-network.ts";

/** The result of `simulate`. */
export interface Report {
  readonly scenario: string;
  readonly seed: number;
  /** Length of the traffic. */
  readonly durationMs: number;
  readonly nodes: number;
  readonly faults: readonly FaultReport[];
  readonly configurations: readonly ConfigurationReport[];
}

/** A fault that was injected. Times are counted from the start of the traffic. */
export interface FaultReport extends FaultDetails {
  readonly fault: string;
  readonly fromMs: number;
  /** End of the fault, or of the traffic if that comes first. Equal to `fromMs` if the fault has no duration. */
  readonly untilMs: number;
  /** Affected nodes, counted from 1. Empty for faults of the store or the whole network. */
  readonly nodes: readonly number[];
}

/** The results of one configuration. Units are the sum of the requests' costs. */
export interface ConfigurationReport {
  readonly name: string;
  readonly coordination: CoordinationName;
  readonly requests: number;
  /** Number of different keys. */
  readonly keys: number;
  /** All denials, also those that the ideal has too. */
  readonly deniedRequests: number;
  /** Units requested. */
  readonly units: number;
  readonly allowedUnits: number;
  /** Units that the ideal allows: a single limiter with the same limits that sees every request without delay. */
  readonly idealUnits: number;
  /** `allowedUnits` / `idealUnits`; null if the ideal allows none. */
  readonly allowedOverIdeal: number | null;
  /** The second with the largest overshoot relative to the ideal. */
  readonly worstSecond: WorstSecond;
  /** The largest overshoot of a key in the whole traffic. For example, 0.5 is 50 % more than the ideal allows it. */
  readonly worstKeyOver: number;
  /**
   * Units denied too early: the largest deficit of each key against the ideal at a denial, summed over all keys.
   * Example: a key is denied after 7 units, and the ideal has allowed 10 by then; its deficit is 3.
   */
  readonly deniedEarlyUnits: number;
  /** Denials of keys that the ideal never denies. */
  readonly falseDenials: {
    /** The denied requests. */
    readonly requests: number;
    /** The keys with such a request. */
    readonly keys: number;
    /** All keys that the ideal never denies. */
    readonly keysWithinLimit: number;
  };
  /** Requests whose node crashed before it answered, or that found no node up. */
  readonly lostRequests: number;
  /** Requests without an answer 5 seconds after the end of the traffic. */
  readonly unansweredRequests: number;
  /** Calls from the nodes to the store. One call can carry several operations. */
  readonly storeCalls: number;
  /** Operations on keys in those calls, such as a decision. Probes and announcements do not count. */
  readonly keyUpdates: number;
  /** Gossip between the nodes during the traffic. */
  readonly messages: MessageReport;
  /** With `envoys`: reports and answers of one Envoy in a second, on average. */
  readonly messagesPerEnvoySecond?: number;
  readonly latencyMs: LatencyReport;
  /** Number of decisions by source. */
  readonly sources: Readonly<Partial<Record<Source, number>>>;
  readonly traffic: readonly StreamReport[];
  readonly timeline: Timeline;
  /** Results of the checks on the coordination's guarantees. */
  readonly verdicts: readonly CheckResult[];
}

/** The result of one check. */
export interface CheckResult {
  /**
   * - "bound": no key exceeds its limits by more than the coordination allows.
   * - "denials": no key within its limits is denied earlier than the coordination or `onStoreFailure` allows.
   * - "convergence": soon after a partition, gossip allows as much as the ideal again.
   * - "counts": after `churn`, all nodes count the allowed units.
   * - "totals": after outages, the store counts the units that were served, except for requests that timed out.
   * - "fairness": nodes with equal traffic allow equal shares of it.
   * - "memory": idle nodes with gossip drop their keys.
   * - "answers": every request gets an answer, every denial has a retry time, and every closed limiter ends.
   */
  readonly check:
    | "bound"
    | "denials"
    | "convergence"
    | "counts"
    | "totals"
    | "fairness"
    | "memory"
    | "answers";
  readonly held: boolean;
  /** The finding as a sentence. */
  readonly detail: string;
  /** Time of the first violation, from the start of the traffic. Absent if there is none, or no single moment. */
  readonly atMs?: number;
  /** For the bound of gossip: the most `units` by which a key exceeded each limit, on all nodes together. */
  readonly excesses?: readonly {
    readonly algorithm: string;
    readonly limit: number;
    /** The window, or the time that the bucket takes to fill. */
    readonly windowMs: number;
    readonly units: number;
  }[];
}

/** Messages between nodes. A message that the network duplicates counts once as sent and twice as arrived. */
export type MessageReport = Readonly<MessageCounts>;

/** One second of the traffic, compared with the ideal. */
export interface WorstSecond {
  /** Start of the second, in seconds from the start of the traffic. */
  readonly second: number;
  readonly allowedUnits: number;
  readonly idealUnits: number;
  /** Relative overshoot: (allowed - ideal) / max(ideal, 1). For example, 0.5 is 50 % more than the ideal. */
  readonly over: number;
}

/** Time from request to answer, in milliseconds. Percentiles are within 1 %, the maximum is exact. */
export interface LatencyReport {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

/** The results of one stream of requests. */
export interface StreamReport {
  readonly name: string;
  readonly units: number;
  readonly allowedUnits: number;
  readonly idealUnits: number;
}

/**
 * Counts per interval. Requested and ideal units count when the request arrives, allowed units when it is
 * answered.
 */
export interface Timeline {
  readonly intervalMs: number;
  readonly units: readonly number[];
  readonly allowedUnits: readonly number[];
  readonly idealUnits: readonly number[];
  /** `allowedUnits` of each stream. */
  readonly streams: readonly (readonly number[])[];
}
