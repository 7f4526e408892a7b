// The JSON of the admin API, for the service, the commands and the dashboard. Times are ISO 8601 in UTC.

import type { CoordinationName, Decision, Limit, LimitStatus, PolicyOptions } from "tidegate";
import type { ReadinessAnswer } from "./readiness.ts";

/** A policy as in the configuration file, without its overrides. */
export type PolicyDefinition = Omit<PolicyOptions, "overrides">;

/** An override as in the configuration file, without its key. */
export interface OverrideDefinition {
  readonly limits?: readonly Limit[];
  readonly unlimited?: boolean;
  readonly blocked?: boolean;
  readonly until?: string;
}

/** Members of the body of every request that changes something. */
export interface ChangeRequest {
  readonly reason: string;
  /** Default: the name of the caller. */
  readonly author?: string;
  /**
   * The revision that the author has seen. The request is refused with 409 if its policy or override has changed since.
   * Without it, a request never replaces an earlier change that is in force.
   */
  readonly revision?: number;
}

/** The author, time and reason of a change. */
export interface Origin {
  readonly id: string;
  readonly revision: number;
  readonly at: string;
  readonly author: string;
  /** Name of the token or certificate. Unlike `author`, the caller cannot choose it. */
  readonly caller: string;
  readonly reason: string;
}

/** A recorded change. */
export interface ChangeEntry extends Origin {
  readonly kind: "policy" | "override" | "reset";
  readonly policy: string;
  /** Key or pattern; absent for a policy. */
  readonly key?: string;
  /** The definitions in force before and after; null for none. Before a reset: the numbers of the key. */
  readonly before: PolicyDefinition | OverrideDefinition | readonly LimitStatus[] | null;
  readonly after: PolicyDefinition | OverrideDefinition | null;
  /** The change in words: "blocked until 2027-01-31T12:00:00.000Z". */
  readonly summary: string;
  /** Id of the change that this one undoes. */
  readonly undoes?: string;
  readonly canUndo: boolean;
  /** Whether a change from the other side of a partition has replaced it. */
  readonly conflict: boolean;
}

/** GET /admin/v1/changes: newest first. */
export interface ChangeList {
  readonly revision: number;
  readonly changes: readonly ChangeEntry[];
}

export interface OverrideEntry extends OverrideDefinition {
  readonly key: string;
  readonly summary: string;
  /** Absent if it is from the file. */
  readonly origin?: Origin;
}

export interface PolicyEntry {
  readonly name: string;
  readonly coordination: CoordinationName;
  readonly definition: PolicyDefinition;
  /** The limits in words: "100 at once, refilled at 10/s". */
  readonly summary: string;
  readonly candidateSummary?: string;
  /** Units per second that one key can take in the long run; absent if there are only concurrency limits. */
  readonly rate?: number | undefined;
  readonly candidateRate?: number | undefined;
  /** Absent if it is from the file. */
  readonly origin?: Origin;
  /** Overrides that have not ended. */
  readonly overrides: readonly OverrideEntry[];
}

/** GET /admin/v1/policies */
export interface PolicyList {
  readonly revision: number;
  readonly policies: readonly PolicyEntry[];
}

/** Requests by outcome. */
export interface Outcomes {
  readonly allowed: number;
  readonly denied: number;
  /** Answered by `onStoreFailure`; they also count as allowed or denied. */
  readonly degraded: number;
  readonly candidateDenied: number;
}

/** Ten seconds of traffic. All figures are per second. */
export interface TrafficPoint extends Outcomes {
  readonly at: string;
  /** Units that the busiest key took, to compare with the `rate` of the policy. */
  readonly busiestKey: number;
}

/** A key with a count. Among very many keys the count may be too low, never too high. */
export interface KeyCount {
  readonly key: string;
  readonly count: number;
}

/** The traffic of a policy on all nodes: of the last 60 to 70 seconds, except `series`. */
export interface PolicyTraffic extends Outcomes {
  readonly policy: string;
  readonly distinctKeys: number;
  /** Up to 20 keys each: by denied requests, by units taken, and by requests that the candidate would deny. */
  readonly mostDenied: readonly KeyCount[];
  readonly mostUsed: readonly KeyCount[];
  readonly mostCandidateDenied: readonly KeyCount[];
  /** Up to 15 minutes, oldest first. Empty without traffic. */
  readonly series: readonly TrafficPoint[];
}

export interface NodeStatus {
  readonly name: string;
  readonly version: string;
  readonly startedAt: string;
  /** "memory", or the address of Redis without its password. */
  readonly store: string;
  readonly readiness: ReadinessAnswer;
  /** Units that the node has leased, by policy. */
  readonly leases: Readonly<Record<string, number>>;
  readonly revision: number;
  /** Hash of the policies in the node's file. */
  readonly fileHash: string;
  /** Sentences, for example about a wrong file, with line and column. */
  readonly problems: readonly string[];
}

/** GET /admin/v1/status */
export interface Status {
  /** Name of the node that answered. */
  readonly node: string;
  /** Name of the caller's token or certificate. */
  readonly caller: string;
  /** One sentence for each reason why answers, or these figures, are not as usual. */
  readonly degraded: readonly string[];
  readonly nodes: readonly NodeStatus[];
  /** One for each policy. */
  readonly traffic: readonly PolicyTraffic[];
}

/** The decision that a request would get now. */
export interface Verdict extends Pick<Decision, "allowed" | "limitName" | "retryAfterMs"> {
  /** Empty if the key is blocked or unlimited by an override, or if the store does not answer. */
  readonly limits: readonly (LimitStatus & { readonly summary: string })[];
}

/** A denial in the past. */
export interface Denial
  extends Pick<Decision, "limitName" | "limit" | "remaining" | "retryAfterMs" | "source"> {
  readonly at: string;
  readonly node: string;
  readonly revision: number;
}

/** GET /admin/v1/explain */
export interface Explanation extends Verdict {
  readonly policy: string;
  readonly key: string;
  readonly cost: number;
  /** The answer in one sentence. */
  readonly summary: string;
  /** When the request is admitted; null if no wait helps. */
  readonly admittedAt: string | null;
  /** The limits of this key as definitions, as a start for an override. */
  readonly definitions: readonly Limit[];
  readonly override?: OverrideEntry;
  readonly candidate?: Verdict;
  readonly revision: number;
  readonly fileHash: string;
  readonly node: string;
  readonly source: Decision["source"];
  /** The origin and age of the numbers, in one sentence. */
  readonly freshness: string;
  /** Set if the key was found by the id of a denial. */
  readonly denial?: Denial;
}
