// Gossip's record of one key. The key's count is in the memory store. This record ties it to the key's registers: the
// running totals, one for each node, that the nodes exchange. It exists only while the key has registers, or is active
// because it gets requests on this node.

import type { Policy } from "../../../policy/policy.ts";
import type { ActiveKeyOf } from "./active-key.ts";
import type { RegisterOf } from "./register.ts";

export type Register = RegisterOf<CountedKey>;
export type ActiveKey = ActiveKeyOf<CountedKey>;

/** The `policyGeneration` of a key whose policy is not cached, and must be looked up each time. */
export const NO_GENERATION = -1;

/** Saved files are numbered from 1. */
const NO_FILE = 0;

const NO_REGISTERS: readonly Register[] = [];

/** There may be millions of these, so the fields are flat. They are grouped by the class that writes them. */
export class CountedKey {
  readonly policyName: string;

  // Written by the store, to find the key quickly. See `KeySlot`.
  name: string;
  slot = 0;

  // Written by `KeyPolicies`.
  /** The policy with the limits of this key; undefined if that policy does not use gossip on this node. */
  policy: Policy | undefined;
  /** The limiter counts the changes of its policies. `policy` is valid while that count has this value. */
  policyGeneration = NO_GENERATION;

  // Written by `CountedKeys`, which accounts for their memory.
  /** The registers of the other nodes, and earlier ones of this node. */
  registers = NO_REGISTERS;
  /** The register to which this node writes; undefined before its first write, and after its compaction. */
  own: Register | undefined;
  /** Set while the key gets requests on this node. */
  active: ActiveKey | undefined;
  /** Created on demand: for a bucket that several nodes spend, and for any key during a network partition. */
  estimates: KeyEstimates | undefined;

  // Written only by the methods below.
  #savedInFile = NO_FILE;
  #spentSinceReport = 0;

  constructor(policyName: string, name: string) {
    this.policyName = policyName;
    this.name = name;
  }

  /** Units allowed on this node since units of a peer last arrived. The key's `Twin` does not include them. */
  get spentSinceReport(): number {
    return this.#spentSinceReport;
  }

  /** Records units that this node has allowed; below 0 for a refund. */
  recordSpent(units: number): void {
    this.#spentSinceReport += units;
    this.chargeShares(units);
  }

  /** During a partition, subtracts units from the shares of this side. */
  chargeShares(units: number): void {
    const shares = this.estimates?.shares;
    if (shares === undefined) return;

    for (const share of shares) {
      share.left -= units;
    }
  }

  /** Call it when a peer reports units. The twin and `spentSinceReport` both start from the last report. */
  startReportInterval(): void {
    this.#spentSinceReport = 0;
    if (this.estimates !== undefined) {
      this.estimates.twin = undefined;
    }
  }

  /**
   * Call it after a reset or a change of limits, which make all conclusions from the old count wrong.
   * `spentSinceReport` stays, because no report has arrived.
   */
  forgetEstimates(): void {
    if (this.estimates !== undefined) {
      this.estimates.twin = undefined;
      this.estimates.shares = undefined;
    }
    this.active?.clearOverLimit();
  }

  /**
   * A node may save its counts in numbered files. Returns whether that file has the key's state as of the last write to
   * any of its registers. A key with five changed registers is then saved once, instead of five times.
   */
  isSavedIn(file: number): boolean {
    return this.#savedInFile === file;
  }

  markSaved(file: number): void {
    this.#savedInFile = file;
  }

  /** Call it with each write to a register of the key. */
  markUnsaved(): void {
    this.#savedInFile = NO_FILE;
  }
}

/** What this node concludes about a key beyond its count, to make up for reports that are late or missing. */
export interface KeyEstimates {
  twin: Twin | undefined;
  /** By limit, and only during a partition. See partition-share.ts. */
  shares: Share[] | undefined;
}

/**
 * A copy of a key's token buckets that keeps refilling when they are full. It shows how much refill the real ones have
 * lost, which then pays for units that peers report late. See replication/late-units.ts.
 */
export interface Twin {
  /** By the steady clock. */
  readonly at: number;
  /** By limit: the units in use at that time. Undefined for a limit that has no twin, such as a window. */
  readonly used: (number | undefined)[];
}

/** The part of one limit that this side of a partition may spend. Times are by the wall clock. */
export interface Share {
  /** With 2 of 5 nodes on this side, it is 0.4. */
  readonly fractionOfNodes: number;
  /** The units that remain of the share. */
  left: number;
  /** The units that the share regains in one round of gossip. */
  readonly refillPerRound: number;
  /** The refill up to this time is included in `left`. */
  readonly at: number;
  /** The end of the limit's window, when the share is divided anew. Infinity for a bucket. */
  readonly until: number;
}

/** Returns all registers of a key, with this node's present one last. */
export function registersOf(key: CountedKey | undefined): readonly Register[] {
  if (key === undefined) return NO_REGISTERS;
  return key.own === undefined ? key.registers : [...key.registers, key.own];
}

/** Returns the number of nodes that spend a key, at least 1. It is an estimate: a node may have several registers. */
export function countWriters(key: CountedKey, nodesInCluster: number): number {
  const registerCount = key.registers.length + (key.own === undefined ? 0 : 1);
  return Math.max(Math.min(registerCount, nodesInCluster), 1);
}
