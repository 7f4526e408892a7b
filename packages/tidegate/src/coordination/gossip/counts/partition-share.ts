// The part of a key that is reserved for unreachable nodes, with `partition: share`. The key is charged as if they
// spent it. allowance/presumed-units.ts calculates the numbers.

/** The value of `since` while all nodes are reachable. */
export const UNDIVIDED = 0;

export class PartitionShare {
  /** The unreachable nodes' fraction of the demand, 0 to 1. */
  share = 0;
  /** `freshChangedAt` of the cluster when `share` was set. */
  since = UNDIVIDED;
  /** Units charged because unreachable nodes have presumably spent them. */
  presumed = 0;
  /** Presumed units that are still to be charged. Below 0 if levelling found that this node has presumed too many. */
  presumedDue = 0;
  /** Units divided with the unreachable nodes so far. */
  divided = 0;
  /** Units that the key would have left without any refill. Units above this are shared with the unreachable nodes. */
  expectedRemaining = 0;

  /** Forgets the units of a window that has ended. `spent` has not been subtracted from `expectedRemaining` yet. */
  startWindow(spent: number): void {
    this.presumed = 0;
    this.divided = 0;
    this.expectedRemaining -= spent;
  }

  /** Forgets all divided units. The share stays, because the partition may go on. */
  reset(): void {
    this.presumed = 0;
    this.presumedDue = 0;
    this.divided = 0;
    this.expectedRemaining = 0;
  }
}
