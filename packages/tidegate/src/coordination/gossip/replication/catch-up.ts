// Tracks whether this node has all counts of the cluster, and whether it is getting closer.
//
// Anti-entropy repeats each write until the node has it. But peers compact old writes, and then keep only the resulting
// counts. If this node needs such a write, it has a gap. Only a state transfer, a copy of a peer's store, can close it.

/** Policy names come from messages, so their number must be bounded. */
const MAX_UNKNOWN_POLICIES = 2_048;

/** Times are in microseconds of the steady clock. */
export class CatchUp {
  #hasOpenGap = false;
  #gapCount = 0;
  /** Policies whose units the store lacks, because this node did not have the policy when they arrived. */
  readonly #unknownPolicies = new Set<string>();
  #lastTruncatedAt = Number.NEGATIVE_INFINITY;
  #lastProgressAt = Number.NEGATIVE_INFINITY;

  /** Whether a state transfer is needed. Dropped units need one only once their policy is known. */
  get lacksCounts(): boolean {
    return this.#hasOpenGap;
  }

  /** Whether peers may copy the store: it has no gap, and no units were dropped because their policy was unknown. */
  get hasAllCounts(): boolean {
    return !this.#hasOpenGap && this.#unknownPolicies.size === 0;
  }

  /** The number of gaps ever found. If it changes during a state transfer, that transfer is not enough. */
  get gapCount(): number {
    return this.#gapCount;
  }

  /** When a message last had no room for all counts. A state transfer in progress counts as such a message. */
  get lastTruncatedAt(): number {
    return this.#lastTruncatedAt;
  }

  /** When this node last came closer to having all counts. A joining node stops waiting if this gets too old. */
  get lastProgressAt(): number {
    return this.#lastProgressAt;
  }

  recordGap(): void {
    this.#gapCount += 1;
    this.#hasOpenGap = true;
  }

  /** Call it when a state transfer or a saved file has filled the store. It overrules all gaps so far. */
  recordCopy({ isComplete }: { readonly isComplete: boolean }): void {
    this.#hasOpenGap = !isComplete;
  }

  recordUnknownPolicy(policyName: string): void {
    if (this.#unknownPolicies.size < MAX_UNKNOWN_POLICIES) {
      this.#unknownPolicies.add(policyName);
    }
  }

  /** If a policy has been added since its units were dropped, those units are now a gap. */
  recheckUnknownPolicies(isKnown: (policyName: string) => boolean): void {
    for (const policyName of this.#unknownPolicies) {
      if (isKnown(policyName)) {
        this.#unknownPolicies.delete(policyName);
        this.recordGap();
      }
    }
  }

  recordTruncation(now: number): void {
    this.#lastTruncatedAt = now;
  }

  recordProgress(now: number): void {
    this.#lastProgressAt = now;
  }
}
