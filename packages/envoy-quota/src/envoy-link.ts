// The messages between a node and one Envoy, independent of gRPC. Envoy keeps a token bucket for each group of
// requests. It reports the usage of its buckets, and the node answers with an assignment for each.

import type { QuotaLimit } from "./quota-limits.ts";

/** A key of a policy. */
export interface QuotaKey {
  /** A short name, equal on all nodes that share the limit. */
  readonly id: string;
  /** Returns its current limit. Called every second. */
  limit(): QuotaLimit;
}

/** The requests of one bucket since its last report. */
export interface Usage {
  /** The name of the bucket on this stream. */
  readonly bucket: string;
  /** Undefined if no limit applies. */
  readonly key: QuotaKey | undefined;
  readonly allowed: number;
  readonly denied: number;
  /** Whole seconds since the last report, rounded down; 0 for a new bucket. */
  readonly seconds: number;
}

/** An Envoy's part of a limit, for `seconds`. */
export interface Assignment extends QuotaLimit {
  readonly seconds: number;
}

/** The connection to an Envoy. */
export interface EnvoyLink {
  /** Sends assignments by bucket. Undefined abandons the bucket. It may return steps, which the node runs. */
  send(assignments: ReadonlyMap<string, Assignment | undefined>): Iterable<undefined> | undefined;
  /** Calls `received` when Envoy has received all earlier messages. */
  confirm(received: () => void): void;
}

/** The connection of one Envoy to a `QuotaNode`. */
export interface QuotaStream {
  /**
   * Takes one message of Envoy, after all earlier ones. The node may pause after each item, also an undefined one.
   * Rejects, and counts nothing, if the iterator throws.
   */
  report(usages: Iterable<Usage | undefined>): Promise<void>;
  /**
   * The stream has ended. Envoy has stopped, or goes on with its shares. They count until they expire if the demand
   * exceeds the limit. Otherwise they are free at once: it does no harm if other Envoys have them too.
   */
  close(): void;
}
