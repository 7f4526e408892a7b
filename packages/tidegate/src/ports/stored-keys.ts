// The listing of the keys that a store has. No request needs it, and not every store can do it.

export interface StoredKey {
  /** The name of a policy, without a unit. */
  readonly policy: string;
  readonly key: string;
}

export interface ListOptions {
  /** Fail if the store may leave keys out, as Redis may behind a proxy or during a resharding. Default: false. */
  readonly mustBeComplete?: boolean | undefined;
}

export interface KeyLister {
  /**
   * Yields the keys of the policies whose names begin with `start`. A key that exists throughout the listing is yielded
   * at least once. It may have expired already.
   * @throws if the store fails, or does not allow the listing.
   */
  listKeys(start: string, options?: ListOptions): Iterable<StoredKey> | AsyncIterable<StoredKey>;
}
