// Tells from a reservation what the store holds for it. A limiter keeps nothing about its reservations, so their two
// public ttls are the only evidence:
//
//   the store holds            ttlMs              permitTtlMs
//   nothing                    0                  0
//   a record of its units      the record's       0
//   a record, and permits      the record's       the permits'
//   permits alone              the permits'       the permits'
//
// A caller may settle with only an id and a request. The ttls are then missing, and anything may be held.

interface Ttls {
  readonly ttlMs?: number | undefined;
  readonly permitTtlMs?: number | undefined;
}

/** The ttls of a reservation that was denied, or allowed without a charge. */
export const NOTHING_HELD = { ttlMs: 0, permitTtlMs: 0 } as const;

/** Whether it is certain that there is nothing to settle or to extend. */
export function holdsNothing({ ttlMs }: Ttls): boolean {
  return ttlMs === NOTHING_HELD.ttlMs;
}

/** Whether it holds the permit of a concurrency limit. */
export function holdsPermits({ permitTtlMs = NOTHING_HELD.permitTtlMs }: Ttls): boolean {
  return permitTtlMs > 0;
}

/** A record may have the same ttl as the permits by chance, so a store checks this against the limits. */
export function seemsToHaveNoRecord({ ttlMs, permitTtlMs }: Ttls): boolean {
  return ttlMs !== undefined && ttlMs === permitTtlMs;
}
