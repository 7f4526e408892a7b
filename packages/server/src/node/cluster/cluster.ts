// The nodes of one service exchange three things besides their counts: the log of changes, reports for the dashboard,
// and claims on quotas. They do so through their Redis, or else directly as peers. No check ever waits for this.

import type { ClaimLog } from "tidegate-quota";

/** A text with its digest. */
export interface Version {
  readonly digest: string;
  readonly text: string;
}

/** A copy of the log of changes. */
export interface LogReplica {
  /** Returns the digest of the copy, "" for none, and also its text if the digest is not `known`. */
  read(known: string): Promise<{ readonly digest: string; readonly text?: string | undefined }>;
  /** Compare and swap: stores `next` if the copy still has the digest `expected`. */
  swap(expected: string, next: Version): Promise<boolean>;
}

/** This node, as the others use it. */
export interface OwnNode {
  readonly name: string;
  readonly replica: LogReplica;
  /** The log of claims in its memory. */
  readonly claims: ClaimLog;
  /** Returns the report of this node, as JSON. */
  report(): Promise<string>;
}

export interface Cluster {
  /** Returns the copy that all nodes write to. Only the two sides of a partition have different ones. */
  primary(): LogReplica;
  /** Returns another copy in each call, for anti-entropy; undefined if there is only the primary. */
  next(): LogReplica | undefined;
  /** Returns the reports of the other nodes by name; undefined for a node that does not answer. */
  reports(): Promise<ReadonlyMap<string, string | undefined>>;
  /** The log of claims that all nodes write to. */
  readonly claims: ClaimLog;
  close(): Promise<void>;
}

/** Interval at which a node reads the primary. */
export const POLL_MS = 250;

/** Returns the cluster of a node without Redis and peers. */
export function singleNode({ replica, claims }: OwnNode): Cluster {
  return {
    primary: () => replica,
    claims,
    next: () => undefined,
    reports: async () => new Map(),
    close: async () => undefined,
  };
}
