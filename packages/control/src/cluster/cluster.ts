// The nodes of one service exchange three things besides their counts: the log of changes, reports for the dashboard,
// and the history. They do so through their Redis, or else as peers. No check ever waits for this.

import type { StepPage, StepStore } from "./step-store.ts";

/** The digest of a log is the sum of the hashes of its changes, modulo this number. Equal logs have equal digests. */
export const DIGEST_RANGE = 2 ** 48;
/** A page of changes ends after this size. It takes about 2 ms to read. */
export const PAGE_BYTES = 2 ** 17;

/** The secret in the head of a copy that does not exist, as in a new or wiped Redis. */
export const NO_LOG = "";

/** The state of a copy of the log of changes, as in ChangeLog. */
export interface LogHead {
  readonly digest: number;
  /** Identifies the deployment; or NO_LOG. */
  readonly secret: string;
  /** Changes that had ended by this time were dropped. Both times are in ISO 8601, or "". */
  readonly compactedAt: string;
  /** New changes must be later than this time. */
  readonly lastAt: string;
}

/** The clock of a machine. */
export interface ClockReading {
  /** In milliseconds since the epoch. */
  readonly wallMs: number;
  /** How long it has gone without a jump. Absent for Redis, whose clock always wins. */
  readonly clockAgeMs?: number;
}

export interface LogPage extends LogHead, ClockReading {
  /** Changes as JSON, in the order of their arrival at the copy. */
  readonly entries: readonly string[];
  /** The start of the next page. Positions may shift; the digest then shows that changes were skipped. */
  readonly position: number;
  readonly isLast: boolean;
  /** Absent for a peer, which proves its deployment with `peers.secret`. */
  readonly redis?: RedisIdentity;
}

/** The facts by which a node recognises the Redis of its deployment. */
export interface RedisIdentity {
  /** The URL of Redis and the key prefix. */
  readonly address: string;
  /** When its copy of the log was created; 0 if there is none. */
  readonly createdMs: number;
  /** The `run_id` of the Redis process; "" if INFO is not available. */
  readonly runId: string;
  readonly uptimeMs: number;
  /** Whether the reader is a dashboard, which only watches the limiters of applications. */
  readonly onlyWatches: boolean | undefined;
}

/** A change: the hash that it adds to the digest, and its JSON. */
export type LogEntry = readonly [weight: number, text: string];

export interface LogWrite {
  /** Compare and swap: the write happens only if the copy has this digest, and then also stores the other fields. */
  readonly head?: LogHead;
  readonly added: readonly LogEntry[];
  readonly removed: readonly LogEntry[];
}

/** A copy of the log of changes. */
export interface LogReplica {
  readonly name: string;
  /** Returns the changes after a position; none if the copy has the known digest. */
  read(knownDigest: number, after: number): Promise<LogPage>;
  /** Returns false if the copy has another digest than `write.head`. */
  write(write: LogWrite): Promise<boolean>;
  /** Deletes a damaged copy, if it still has this digest. Only for a copy that other programs can write to. */
  discard?(digest: number): Promise<void>;
}

/** This node, as the others use it. */
export interface OwnNode {
  readonly name: string;
  readonly replica: LogReplica;
  /** Returns the report of this node, as JSON. */
  report(): Promise<string>;
  /** Only for a node of the service. */
  readonly listLossNews?: ((options: { readonly isLeaving: boolean }) => LossNews) | undefined;
  /** Returns steps of its history. Absent or undefined if it records none. */
  steps?(page: StepPage): Promise<readonly string[]> | undefined;
}

/** By the name of a node; undefined if it did not answer. */
export type PeerAnswers<Value> = ReadonlyMap<string, Value | undefined>;

/** A node's changes to the record of possible losses in Redis. Sending them twice does no harm. */
export interface LossNews {
  /** For how long an entry stays. */
  readonly keepMs: number;
  /** Since when periods have been kept, in case Redis has no such time yet. Default: now. */
  readonly keptSinceMs?: number | undefined;
  /** An entry without a time gets that of Redis. */
  readonly added: readonly { readonly text: string; readonly atMs?: number }[];
  readonly removed: readonly string[];
  /** Called when Redis has them. */
  confirm(): void;
}

export interface StoredLosses {
  /** Undefined before the first heartbeat. */
  readonly keptSinceMs: number | undefined;
  readonly entries: readonly { readonly text: string; readonly atMs: number }[];
}

export interface Cluster {
  /** The time between two reads of the primary. Default: POLL_MS. */
  readonly pollMs?: number;
  /** Returns the copy that all nodes write to. Only the two sides of a partition have different ones. */
  primary(): LogReplica;
  /** Returns the copies of the peers in turn, to repair differences; undefined if there is only the primary. */
  next(): LogReplica | undefined;
  /** Returns the names of the peers that do not answer. */
  missing?(): string[];
  /** Returns the reports of the other nodes by name; undefined for a node that does not answer. */
  reports(): Promise<PeerAnswers<string>>;
  /** Returns the possible losses from a time on; only with Redis. */
  losses?(fromMs: number): Promise<StoredLosses>;
  /** The history that all nodes write to; only with Redis. */
  readonly steps?: StepStore;
  /** Returns the steps of each peer, except those in `skipped`; undefined for a peer that does not answer. */
  peerSteps?(page: StepPage, skipped: ReadonlySet<string>): Promise<PeerAnswers<readonly string[]>>;
  close(): Promise<void>;
}

/** Interval at which a node reads the primary. */
export const POLL_MS = 250;

/** Returns the cluster of a node without Redis and peers. */
export function singleNode({ replica }: OwnNode): Cluster {
  return {
    primary: () => replica,
    next: () => undefined,
    reports: async () => new Map(),
    close: async () => undefined,
  };
}
