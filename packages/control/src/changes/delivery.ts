// Which of this node's changes have reached its peers. A compaction makes every older change that a copy lacks count as
// deleted. That is wrong for a change that the copy has never had, such as one from the other side of a partition. This
// class tells the two cases apart. Times are those of changes, in ISO 8601.

/** The part that survives a restart. The missing peers do not, because any other may have left meanwhile. */
export interface SavedDelivery {
  readonly sharedAt: string;
}

/** Peers that have left for good are never met again, so the oldest entries give way. */
const MAX_MISSING = 256;

export class Delivery {
  /** The changes up to this time have reached at least one other node. */
  #sharedAt: string;
  /** For each peer that was missing while others were not: the time of the last change before it was lost. */
  readonly #missingSince = new Map<string, string>();

  constructor({ sharedAt }: SavedDelivery = { sharedAt: "" }) {
    this.#sharedAt = sharedAt;
  }

  get sharedAt(): string {
    return this.#sharedAt;
  }

  isMissing(peer: string): boolean {
    return this.#missingSince.has(peer);
  }

  /** Returns the time after which no change has reached any missing peer. */
  lastForAny(): string {
    return [...this.#missingSince.values()].sort().at(-1) ?? "";
  }

  /** Returns the time up to which the changes have reached every peer. */
  lastForAll(): string {
    return [this.#sharedAt, ...this.#missingSince.values()].sort()[0]!;
  }

  /** Call it if another node has all changes up to a time. */
  noteShared(at: string): void {
    if (at > this.#sharedAt) this.#sharedAt = at;
  }

  /** Call it if this node reaches some peers, but not this one. */
  noteMissing(peer: string, since: string): void {
    if (this.#missingSince.has(peer)) return;
    this.#missingSince.set(peer, since);

    const [oldest] = this.#missingSince.keys();
    if (this.#missingSince.size > MAX_MISSING) this.#missingSince.delete(oldest!);
  }

  /** Call it once a peer has the same changes again. */
  noteReturned(peer: string): void {
    this.#missingSince.delete(peer);
  }

  toJSON(): SavedDelivery {
    return { sharedAt: this.#sharedAt };
  }
}
