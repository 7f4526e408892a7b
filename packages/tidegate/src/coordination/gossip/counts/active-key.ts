// The numbers that a node needs only while it gets requests for a key. Checks add to them, and once in each round of
// gossip they are published in a register: this node's running total for the key, which its peers copy.

import { Demand } from "./demand.ts";
import type { RegisterOf } from "./register.ts";

/**
 * A window of a limit, as marks on the key's running total. If `units` is 12, `base` 9 and `baseBefore` 4, this node
 * has allowed 3 units in the present window, and 5 in the one before.
 */
export interface OwnWindow {
  /** By the wall clock. */
  start: number;
  base: number;
  baseBefore: number;
}

const NO_WINDOWS: readonly OwnWindow[] = [];

/** How the requests of a key that is over its limit are thinned out. Only allowance/thinning.ts writes it. */
export interface Thinning {
  /** The fraction of the requests that passes. */
  fraction: number;
  /** Each request adds `fraction` here, and one passes whenever the sum reaches 1. */
  turn: number;
  /** The time at which the last request that missed its turn may retry. Infinity if none is waiting. */
  retryAt: number;
}

/** Units of other nodes that were not charged, because they exceeded the largest debt of a bucket. */
export interface Forgiven<Key> {
  readonly units: number;
  /** The peer's register that reported the last of them. */
  readonly register: RegisterOf<Key>;
}

/**
 * There is one for each busy key, so data that few keys need is created on demand. Times are in microseconds of the
 * steady clock.
 *
 * `Key` is always `CountedKey`, which cannot be imported here because it refers to this class.
 */
export class ActiveKeyOf<Key extends { recordSpent(units: number): void }> {
  /** The lasting record of the key, which also exists while only other nodes get requests. */
  readonly counted: Key;
  /** The rate of requests on this node, whether they are allowed or not. */
  readonly demand = new Demand();

  /** The register that this node wrote last. It stays set after compaction has removed it from `counted`. */
  lastRegister: RegisterOf<Key> | undefined;
  /** The running total: units allowed since that register was created, less refunds. It is ahead of the register. */
  units = 0;
  /** One entry for each limit that counts in windows. */
  windows = NO_WINDOWS;

  // These decide when the key is published next.
  #roundsWaited = 0;
  #silentSince: number | undefined;

  // Only a key that exceeds its limit uses these.
  #overLimitUntil = Number.NEGATIVE_INFINITY;
  thinning: Thinning | undefined;
  /** Kept until a charge fits again, because a higher limit would have room for these units. */
  #forgiven: Forgiven<Key> | undefined;

  /** @param register the open register of this node, if the key was active before. */
  constructor(counted: Key, register: RegisterOf<Key> | undefined) {
    this.counted = counted;
    this.lastRegister = register;
    this.units = register?.units ?? 0;
  }

  /** Records units that this node has allowed; below 0 for a refund. */
  spend(units: number): void {
    this.units += units;
    this.counted.recordSpent(units);
  }

  /** Units that the store has counted, but that are in no register yet. */
  get unpublished(): number {
    return this.units - (this.lastRegister?.units ?? 0);
  }

  /** The rounds since the last write in which the key had changed, but found no room in the messages. */
  get roundsWaited(): number {
    return this.#roundsWaited;
  }

  waitOneRound(): void {
    this.#roundsWaited += 1;
  }

  markPublished(now: number): void {
    this.#roundsWaited = 0;
    this.#silentSince = now;
  }

  /** A key is "silent" from its last write. For a key that was never written, this starts the silence now. */
  startSilence(now: number): void {
    this.#silentSince ??= now;
  }

  silentForUs(now: number): number {
    return now - (this.#silentSince ?? now);
  }

  /** A key counts as over its limit for a while after each denial, here or on a peer. */
  isOverLimit(now: number): boolean {
    return now < this.#overLimitUntil;
  }

  markOverLimit(until: number): void {
    this.#overLimitUntil = until;
  }

  clearOverLimit(): void {
    this.#overLimitUntil = Number.NEGATIVE_INFINITY;
  }

  get forgivenUnits(): number {
    return this.#forgiven?.units ?? 0;
  }

  addForgiven(units: number, register: RegisterOf<Key>): void {
    this.#forgiven = { units: this.forgivenUnits + units, register };
  }

  /** Removes and returns the forgiven units. */
  takeForgiven(): Forgiven<Key> | undefined {
    const forgiven = this.#forgiven;
    this.dropForgiven();
    return forgiven;
  }

  dropForgiven(): void {
    this.#forgiven = undefined;
  }

  /** For a reset, which clears the forgiven units too. A record of 0 units stays, with the register. */
  cancelForgiven(): void {
    if (this.#forgiven !== undefined) {
      this.#forgiven = { ...this.#forgiven, units: 0 };
    }
  }
}
