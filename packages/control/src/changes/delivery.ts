// Which of this node's changes have reached its peers. A compaction makes every older change that a copy lacks count as
// deleted. That is wrong for a change that the copy has never had, such as one from the other side of a partition. This
// class tells the two cases apart. Times are those of changes, in ISO 8601.

/** The part that survives a restart. */
export interface SavedDelivery {
  readonly sharedAt: string;
  readonly missingSince: readonly (readonly [peer: string, at: string])[];
}

/** Peers that have left for good are never met again, so the oldest entries give way. */
const MAX_MISSING = 256;

export class Delivery {
  /** The changes up to this time have reached at least one other node. */
  #sharedAt: string;
  /** For each peer that was missing while others were not: the time of the last change before it was lost. */
  readonly #missingSince: Map<string, string>;

  constructor({ sharedAt, missingSince }: SavedDelivery = { sharedAt: "", missingSince: [] }) {
    this.#sharedAt = sharedAt;
    this.#missingSince = new Map(missingSince);
  }

  /** Returns the time after which no change has reached a peer. */
  lastFor(peer: string): string {
    return this.#missingSince.get(peer) ?? this.#sharedAt;
  }

  /** Returns the earliest result of lastFor(). */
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
    return { sharedAt: this.#sharedAt, missingSince: [...this.#missingSince] };
  }
}
