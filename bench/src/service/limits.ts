// The two limits that every measured server has, and the proof that a server applies them.

/** A limit of `units` in `seconds`. Servers with a configuration know it by its name. */
export interface Limit {
  readonly name: string;
  readonly units: number;
  readonly seconds: number;
}

/** The limit of the timed requests. No load reaches it. */
export const AMPLE: Limit = { name: "api", units: 1_000_000, seconds: 1 };
/** A limit that a few requests use up. */
export const SCARCE: Limit = { name: "scarce", units: 2, seconds: 3_600 };

/** Returns a limit as it stands in Tidegate's configuration. */
export function tokenBucketOf({ units, seconds }: Limit) {
  return { algorithm: "token-bucket", capacity: units, refill: `${units}/${seconds}s` } as const;
}

/**
 * Requires that a contender allows a request under the ample limit, and denies one under the scarce limit. Otherwise
 * the benchmark might time its error path.
 * @param send sends one request under a limit, and returns whether it was allowed.
 */
export async function requireAllowAndDeny(
  contender: string,
  send: (limit: Limit) => Promise<boolean>,
): Promise<void> {
  if (!(await send(AMPLE))) throw new Error(`${contender} denied a request within its limit`);

  // Twice the limit can pass if a fixed window ends in between.
  for (let sent = 0; sent <= 2 * SCARCE.units; sent += 1) {
    if (!(await send(SCARCE))) return;
  }
  throw new Error(`${contender} denied no request over its limit`);
}
