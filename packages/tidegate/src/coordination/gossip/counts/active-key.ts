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

/**
 * There is one for each busy key, so the fields are flat. They are grouped by the part of the node that writes them.
 * Times are in microseconds of the steady clock.
 *
 * `Key` is always `CountedKey`, which cannot be imported here because it refers to this class.
 */
export class ActiveKeyOf<Key extends { recordSpent(units: number): void }> {
  /** The lasting record of the key, which also exists while only other nodes get requests. */
  readonly counted: Key;
  readonly demand = new Demand();

  /** The key counts as over its limit until this time. Meanwhile it is thinned: only some of its requests pass. */
  overUntil = Number.NEGATIVE_INFINITY;

  // Thinning, in allowance/.
  /** The fraction of requests that could pass at the last check. */
  fraction = 1;
  /** Each request adds its `fraction` here, and one passes whenever the sum reaches 1. Undefined before the first. */
  turn: number | undefined;
  /** When the last thinned request was asked to retry. */
  retryAt = Number.POSITIVE_INFINITY;

  // Publishing, in replication/publisher.ts and replication/own-windows.ts.
  /** The register that `units` is relative to. Unlike `counted.own`, it stays set after the register is compacted. */
  own: RegisterOf<Key> | undefined;
  /** Units that this node has allowed since that register was created, less refunds. */
  units = 0;
  /** One entry for each limit that counts in windows. */
  windows = NO_WINDOWS;
  /** Rounds in which the key had changed but was not published, for lack of room. */
  roundsWaited = 0;
  /** The time of the last write to the register, or else of the first round with only denials. */
  silentSince: number | undefined;

  // Charging the units of peers, in replication/remote-usage.ts.
  /** Units that exceeded a bucket's largest debt. They count again if the limits change before a later charge fits. */
  forgiven = 0;
  /** The register that reported the last of these units. */
  forgivenOf: RegisterOf<Key> | undefined;

  /** @param own the open register of this node, if the key was active before. */
  constructor(counted: Key, own: RegisterOf<Key> | undefined) {
    this.counted = counted;
    this.own = own;
    this.units = own?.units ?? 0;
  }

  /** Units that the store has counted, but that are in no register yet. */
  get unpublished(): number {
    return this.units - (this.own?.units ?? 0);
  }

  /** Records units that this node has allowed; below 0 for a refund. */
  spend(units: number): void {
    this.units += units;
    this.counted.recordSpent(units);
  }

  markOverLimit(until: number): void {
    this.overUntil = until;
  }

  /** After a reset, forgiven units must never count again. */
  cancelForgiven(): void {
    this.forgiven = 0;
  }
}
