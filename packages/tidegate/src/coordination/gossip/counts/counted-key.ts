// Gossip's record of one key. The key's count is in the memory store. This record ties it to the key's registers: the
// running totals, one for each node, that the nodes exchange. It exists only while the key has registers, or is active
// because it gets requests on this node.

import type { Policy } from "../../../policy/policy.ts";
import type { ActiveKeyOf } from "./active-key.ts";
import type { Cut } from "./cut.ts";
import type { RegisterOf } from "./register.ts";

export type Register = RegisterOf<CountedKey>;
export type ActiveKey = ActiveKeyOf<CountedKey>;

/** The `generation` of a key whose policy is not cached, and must be looked up each time. */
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
  /** The generation of the limiter's policies for which `policy` is valid. */
  generation = NO_GENERATION;

  // Written by `CountedKeys`, which accounts for their memory.
  /** The registers of the other nodes, and earlier ones of this node. */
  registers = NO_REGISTERS;
  /** The present register of this node, if it has an open one. */
  own: Register | undefined;
  active: ActiveKey | undefined;
  /** The units that all resets of the key have cleared. */
  cleared: Cut | undefined;
  /** Most keys need none. */
  estimates: KeyEstimates | undefined;

  #resetAt: number | undefined;
  #savedInFile = NO_FILE;
  #spentHere = 0;

  constructor(policyName: string, name: string) {
    this.policyName = policyName;
    this.name = name;
  }

  /** When the last reset was applied here, by the steady clock. */
  get resetAt(): number | undefined {
    return this.#resetAt;
  }

  /** Units allowed on this node since the last `restartOverflow()`. */
  get spentHere(): number {
    return this.#spentHere;
  }

  /** Records units that this node has allowed; below 0 for a refund. */
  recordSpent(units: number): void {
    this.#spentHere += units;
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

  /** Call it when units of a peer arrive: a bucket's overflow is measured from one such report to the next. */
  restartOverflow(): void {
    this.#spentHere = 0;
    if (this.estimates !== undefined) {
      this.estimates.uncapped = undefined;
    }
  }

  markReset(now: number): void {
    this.#resetAt = now;
    this.forgetEstimates();
    this.active?.cancelForgiven();
  }

  /** Call it after a reset or a change of limits, which make all conclusions from the old count wrong. */
  forgetEstimates(): void {
    if (this.estimates !== undefined) {
      this.estimates.uncapped = undefined;
      this.estimates.shares = undefined;
    }
    this.active?.markOverLimit(Number.NEGATIVE_INFINITY);
  }

  /** Whether the file with this number has a state of the key that includes all writes of its registers. */
  isSavedIn(file: number): boolean {
    return this.#savedInFile === file;
  }

  markSaved(file: number): void {
    this.#savedInFile = file;
  }

  markUnsaved(): void {
    this.#savedInFile = NO_FILE;
  }
}

export interface KeyEstimates {
  /**
   * By limit: the units that a bucket would have had in use at the time `at`, if it could refill beyond its capacity.
   * The difference to the real bucket is its overflow. See replication/late-units.ts.
   */
  uncapped: { at: number; used: number[] } | undefined;
  /** By limit, and only during a partition. See partition-share.ts. */
  shares: Share[] | undefined;
}

/** The part of one limit that this side of a partition may spend. Times are by the wall clock. */
export interface Share {
  /** The fraction of all nodes that is on this side. */
  readonly part: number;
  /** The units that remain of the share. */
  left: number;
  /** The units that the share regains in one round of gossip. */
  readonly refill: number;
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
