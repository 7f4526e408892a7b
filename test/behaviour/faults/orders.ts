// Messages between the fault suite and its nodes, which are child processes: the suite sends orders, and gets reports.
// A "mode" is a failure policy, which decides while the store does not answer. Under `hybrid`, a node may also allow
// requests from memory ("on credit") and pay the store later. The "source" of a decision says which of these made it.

import type { OnStoreFailure } from "../../../packages/tidegate/src/policy/policy-options.ts";

/** All failure policies. */
export const MODES: readonly OnStoreFailure[] = ["allow", "deny", "local", "share"];

/** Coordinations, one set of columns each in the table. */
export const COORDINATIONS = ["central", "hybrid"] as const;
export type FaultCoordination = (typeof COORDINATIONS)[number];

/** A node gives credit for this long at most after the store went down. */
export const CREDIT_MS = 2_000;

/** Connection of a node to Redis: by a URL, or with the client of an application. */
export type Connection =
  | { readonly kind: "url"; readonly url: string }
  | { readonly kind: "ioredis" | "redis"; readonly port: number };

/** How a node creates its limiter. */
export interface Setup {
  readonly connection: Connection;
  readonly coordination: FaultCoordination;
  readonly modes: readonly OnStoreFailure[];
  /** Timeout of every policy, in milliseconds. */
  readonly timeoutMs: number;
  /** Number of nodes. */
  readonly nodes: number;
}

/**
 * Phase of a run. While the fault begins (`failing`) or is repaired (`healing`), the store may or may not respond;
 * while it is `down`, it must not.
 */
export type Phase = "before" | "failing" | "down" | "healing" | "after";

/** Number of keys that a phase uses in turn, and the limit of each. Every phase has its own. */
export const POOL_KEYS = 6;
export const POOL_LIMIT = 20;
/** One key for all nodes and phases. It is used up before the fault. */
export const HOT_KEY = "hot";
/** This key never runs out, so Redis holds the sum of all its charges. */
export const SUM_KEY = "sum";
export const SUM_LIMIT = 500_000;

/** The two policies for each failure policy: one that runs out quickly, and one that never does. */
export const policyName = (mode: OnStoreFailure) => `api-${mode}`;
export const sumPolicyName = (mode: OnStoreFailure) => `sum-${mode}`;

/** Orders to a node. */
export type Order =
  /** Creates the limiter. */
  | { readonly do: "open"; readonly setup: Setup }
  /** Continues the load in another phase. The first such order starts it. */
  | { readonly do: "phase"; readonly phase: Phase }
  /** Creates another limiter, makes one check of each policy, and closes it. */
  | { readonly do: "newcomer" }
  /** Blocks the event loop for a while. */
  | { readonly do: "block"; readonly ms: number }
  /** Moves the wall clock of the process forward or back. */
  | { readonly do: "step"; readonly ms: number }
  /** Resolves host names in the top-level domain "test" to the loopback, or lets their lookup fail. */
  | { readonly do: "resolve"; readonly works: boolean }
  /** Returns the failure policies under which the store still allows HOT_KEY, or `hybrid` has given no credit yet. */
  | { readonly do: "unready" }
  /** Returns the number of keys that the store has decided since the fault ended. */
  | { readonly do: "recovered" }
  /** Ends the load. Waits for checks in flight. */
  | { readonly do: "stop" }
  /** Reads the sums, closes the limiter, and returns the report. */
  | { readonly do: "report" }
  /** Collects garbage and returns the heap use. */
  | { readonly do: "heap" };

/** Numbers of decisions, by phase and source. */
export type Tally = Record<string, { allowed: number; denied: number }>;

/** Results of one node under one failure policy. */
export interface ModeReport {
  /** Checks that were sent, and those of them that settled. */
  asked: number;
  answered: number;
  /** Errors of rejected checks; there must be none. */
  rejected: string[];
  /** Durations of checks since the fault began, in milliseconds. Filled at the end. */
  durationsMs: number[];
  /** The same, less the time for which the node was blocked on purpose. */
  waitsMs: number[];
  /** Decisions by phase and source, under names such as "down fallback". */
  tally: Tally;
  /** Allowed units by key, phase and source, under names such as "hot before store". */
  allowed: Record<string, number>;
  /** Remaining units of SUM_KEY in the store at the end. */
  sumRemaining: number;
  /** Units allowed by the store after the timeout, as reported to telemetry. */
  late: number;
  /** Time of the last check allowed on credit while the store was down; NaN if there was none. */
  lastCreditAtMs: number;
  /** While the store was down, by key: all decisions, and those not made by the store. */
  outageKeys: Record<string, { all: number; degraded: number }>;
  /** Time of each key's first decision by the store after the fault. */
  recoveredAtMs: Record<string, number>;
}

/** A state change of a circuit breaker. It is "half-open" while it probes the store. */
export interface CircuitEvent {
  readonly atMs: number;
  readonly circuit: string;
  readonly state: string;
}

/** Report of a node. Times are on the monotonic clock, which all processes of a machine share. */
export interface NodeReport {
  readonly modes: Record<string, ModeReport>;
  readonly circuits: readonly CircuitEvent[];
  /** Store calls that ended while the store was down, by operation. */
  readonly calls: Readonly<Record<string, number>>;
  /** Decisions of the limiters that were created during the fault. */
  readonly newcomers: readonly string[];
  /** Longest delay of the event loop since the fault began. No check can settle during it. */
  readonly stallMs: number;
  /** Number of close() calls that did not settle. */
  readonly unsettled: number;
}

/** From the parent to the node. */
export interface Ask {
  readonly id: number;
  readonly order: Order;
}

/** From the node to the parent. */
export interface Answer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
}

/** An unhandled rejection, reported at once. */
export interface Unhandled {
  readonly unhandled: string;
}

/** Returns the time of the monotonic clock, in milliseconds. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1_000n) / 1_000;
}
