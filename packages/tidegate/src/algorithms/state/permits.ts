// The permits that one key holds under a concurrency limit, in the order of their expiry. Each has an id, a number of
// units, and an expiry in microseconds. A store in memory keeps them as LinkedPermits, and a database as PermitText.

export interface PermitHeld {
  readonly units: number;
  readonly expiresAt: number;
}

export interface Permits {
  /** Size in memory, in bytes. */
  readonly bytes: number;

  find(id: string): PermitHeld | undefined;
  /** Adds a permit, which must not be held yet, behind all that expire no later. */
  add(id: string, units: number, expiresAt: number): void;
  /** Removes a permit and returns its units; 0 if it is not held. */
  remove(id: string): number;
  /** Changes the expiry of a permit. Returns false if it is not held. */
  extend(id: string, expiresAt: number): boolean;
  /** Removes all expired permits and returns their units. */
  expire(now: number): number;
  /** Shortens all permits that would expire after `latest`. */
  endBy(latest: number): void;
  /** Moves every expiry along with a step of the wall clock by `us`. */
  followClock(us: number): void;
  /** Returns the first expiry; 0 if there are no permits. */
  earliest(): number;
  /** Returns the last expiry; 0 if there are no permits. */
  latest(): number;
  /** Returns the instant by which permits of `units` in total will have expired; Infinity if fewer are held. */
  endOf(units: number): number;
  /** Returns all permits in the order of their expiry. */
  inOrder(): Iterable<PermitHeld & { readonly id: string }>;
  copy(): Permits;
}

/** Tells permits from the entries of other limits. */
export function arePermits(entries: object | undefined): entries is Permits {
  return entries !== undefined && "endBy" in entries;
}
