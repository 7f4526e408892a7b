// The numbers that a node needs only while it gets requests for a key: the units that it admitted, and those that it
// may spend. Times are in microseconds of the steady clock unless stated otherwise.

import type { CountedKey, Register } from "./register.ts";

export class ActiveKey {
  readonly counted: CountedKey;
  /** The register that `units` and `resets` continue. Unlike `counted.own`, it stays here when it is closed. */
  own: Register | undefined;
  /** Units that this node admitted since its register was created, less refunds. */
  units = 0;
  /** One entry for each limit that counts in windows. */
  windows: OwnWindow[] = [];
  resets = 0;
  /** Units requested since `demand` was updated. */
  requested = 0;
  /** Rounds in which the key had changed but was not published, for lack of room. */
  roundsWaited = 0;
  /** Average demand on this node in units per second. */
  demand = 0;
  /** The last update of `demand` that found new requests. */
  demandAt = 0;
  /** Since when the key is in use; Infinity if it is idle. */
  activeSince = Number.POSITIVE_INFINITY;
  /** Units that this node may still spend in `round`. */
  allowance = 0;
  round = -1;
  /** When the allowance expires because a window ends, by the store's clock. */
  validUntil = 0;
  /** The allowance before spending: `granted - allowance` units are spent. */
  granted = 0;
  /** This node's share of the refill, in units per microsecond. */
  unitsPerUs = 0;
  /** The allowance includes the refill up to this time. */
  refilledAt = 0;
  /** Units spent here lately. They serve to estimate the spending that near nodes have not reported yet. */
  recentUnits = 0;
  /** The counts of all near nodes were complete up to this time when `recentUnits` was updated. */
  recentAsOf = Number.NEGATIVE_INFINITY;
  /** The same for nodes whose counts arrive late: stale ones and those of other regions. */
  recentUnitsLate = 0;
  recentLateAsOf = Number.NEGATIVE_INFINITY;
  /** Units of other nodes beyond the largest debt, since one last fitted. They count again if the limits change. */
  forgiven = 0;
  /** The register with the last of these units. */
  forgivenOf: Register | undefined;
  /** Since when the key is in debt; Infinity if it is not. */
  inDebtSince = Number.POSITIVE_INFINITY;
  /** Part of the demand that is reserved for unreachable nodes, with `partition: share`. */
  unreachableShare = 0;
  /** `freshChangedAt` of the cluster when `unreachableShare` was set; 0 if all nodes are reachable. */
  unreachableSince = 0;
  /** Units charged because unreachable nodes have presumably spent them. */
  presumed = 0;
  /** Fraction of a unit that is still to be charged. */
  presumedFraction = 0;
  /** Units divided with the unreachable nodes so far. */
  divided = 0;
  /** Units that the key would have left if none came back. Any surplus is divided with the unreachable nodes. */
  expectedRemaining = 0;

  constructor(counted: CountedKey) {
    this.counted = counted;
    this.own = counted.own;
    this.units = counted.own?.units ?? 0;
    this.resets = counted.own?.resets ?? 0;
  }

  /** Units that the store has counted, but that are in no register. */
  get unpublished(): number {
    return this.units - (this.own?.units ?? 0) + this.presumed;
  }
}

/** A window of a limit, with the key's `units` at its start and at the start of the window before. */
export interface OwnWindow {
  start: number;
  base: number;
  baseBefore: number;
}
