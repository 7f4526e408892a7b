// The nodes of one service exchange three things besides their counts: the log of changes, reports for the dashboard,
// and the history. They do so through their Redis, or else as peers. No check ever waits for this.

/** The digest of a log is the sum of the hashes of its changes, modulo this number. Equal logs have equal digests. */
export const DIGEST_RANGE = 2 ** 48;
/** A page of changes ends after this size. It takes about 2 ms to read. */
export const PAGE_BYTES = 2 ** 17;

/** The state of a copy of the log of changes, as in ChangeLog. `secret` is "" if there is no such copy. */
export interface LogHead {
  readonly digest: number;
  /** Identifies the deployment. */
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
  /** Whether the reader is a dashboard. */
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

/** A step is one interval of the history. It is stored as a string that starts with a version of this length. */
export const VERSION_LENGTH = 12;

export interface StepSwap {
  /** The step as it was read; null if it was missing. */
  readonly before: string | null;
  readonly after: string;
  /** The data that `after` adds to `before`; absent or "" if it adds none. */
  readonly part?: string;
  readonly ttlMs: number;
}

/** Keeps the steps of the history by their names. A missing step is null. */
export interface StepStore {
  get(names: readonly string[]): Promise<readonly (string | null)[]>;
  /**
   * Compare and swap. If the step is no longer `before`, a store may append `part` to it as a line. Returns false if
   * the caller must read the step again: nothing was written, or it is the caller's turn to merge such lines.
   */
  swap(name: string, change: StepSwap): Promise<boolean>;
  /** Rejects with the reason if a store that nodes share takes no new steps. */
  requireRoom?(): Promise<void>;
}

/** Steps of one length, by their starts. */
export interface StepPage {
  readonly stepMs: number;
  readonly starts: readonly number[];
}

/** This node, as the others use it. */
export interface OwnNode {
  readonly name: string;
  readonly replica: LogReplica;
  /** Returns the report of this node, as JSON. */
  report(): Promise<string>;
  /** Returns steps of its history. Absent or undefined if it records none. */
  steps?(page: StepPage): Promise<readonly string[]> | undefined;
}

/** By the name of a node; undefined if it did not answer. */
export type PeerAnswers<Value> = ReadonlyMap<string, Value | undefined>;

export interface Cluster {
  /** The time between two reads of the primary. Default: POLL_MS. */
  readonly pollMs?: number;
  /** Returns the copy that all nodes write to. Only the two sides of a partition have different ones. */
  primary(): LogReplica;
  /** Returns another copy in each call, for anti-entropy; undefined if there is only the primary. */
  next(): LogReplica | undefined;
  /** Returns the reports of the other nodes by name; undefined for a node that does not answer. */
  reports(): Promise<PeerAnswers<string>>;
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
