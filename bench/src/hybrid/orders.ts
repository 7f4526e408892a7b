// Messages between the benchmark and its nodes. Typed arrays are sent unchanged.

import type { Decision } from "tidegate";
import type { ContenderName, Workload } from "./workloads.ts";

/** Options of a node, sent as JSON in its first argument. */
export interface NodeOptions {
  readonly contender: ContenderName;
  readonly redisPort: number;
  readonly workload: Workload;
  /** Path of the checkout whose library the node runs. */
  readonly checkout: string;
}

/** The policies of a node: one for the warm-up, and one for the measurement. Both have the same limit. */
export const POLICIES = ["warm-up", "measured"] as const;

/** Send requests that follow a schedule. */
export interface Order {
  readonly policy: (typeof POLICIES)[number];
  readonly seed: number;
  readonly perSecond: number;
  readonly durationMs: number;
  /** Start time, in milliseconds of monotonicMs(). */
  readonly startMs: number;
}

/** The sources of decisions. Reports contain their indexes. */
export const SOURCES: readonly Decision["source"][] = [
  ...(["local", "store", "credit", "cache", "fail-open", "fail-closed", "fallback"] as const),
  "overload",
];

/** Results of a node. */
export interface NodeReport {
  /** Time and key of each request, in microseconds after the start. */
  readonly askedUs: Uint32Array;
  readonly keys: Uint32Array;
  /** For each decision, twice the index of its source, plus one if allowed. */
  readonly outcomes: Uint8Array;
  /** Time from each request to its decision. */
  readonly latencyMs: Float64Array;
  /** Delay of each request after it was due. */
  readonly latenessMs: Float64Array;
  /** Processor time of the node, including its load generator, in microseconds. */
  readonly cpuUs: number;
  /** Error of the first rejected call or degraded decision; there should be none. */
  readonly rejection: string | undefined;
}

/** A message from a node. */
export type Message =
  | { readonly kind: "ready" | "closed" }
  | { readonly kind: "report"; readonly report: NodeReport }
  | { readonly kind: "failed"; readonly message: string };

/** Returns the milliseconds of the monotonic clock, which all processes of a machine share. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1_000n) / 1_000;
}
