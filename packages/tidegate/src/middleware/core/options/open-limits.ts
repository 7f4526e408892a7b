// The limits that `limitRequests()` has created in this process. A new one is compared with them, so that two limits
// never share a count by accident, and a test can reset them all.

import { listStoredKeys } from "../../../calls/list-stored-keys.ts";
import type { Limiter } from "../../../limiter.ts";
import { invalid, show } from "../../../options/problem.ts";
import { setNewest } from "../../../platform/collections.ts";
import { sharedByCopies } from "../../../platform/shared-by-copies.ts";
import { clientOf, identityOf, type Store, unwrapStore } from "../../../ports/handles.ts";
import { isDevServer } from "../../../runtime/host.ts";
import { reportOnce, type Warn } from "../../../runtime/misuse.ts";
import { emitWarning } from "../../../runtime/warnings.ts";

/** A store knows a count by its policy and window, whatever the limit is. */
export interface OpenLimit {
  /** From identifyStore(). Undefined for a limiter's own memory. */
  readonly store: unknown;
  readonly policy: string;
  readonly windowMs: number;
  /** The number of requests, or the function itself: two with the same source may return different numbers. */
  readonly size: number | object;
}

type LimiterRef = Pick<WeakRef<Limiter>, "deref">;

/** An application may create limits without end, as for each customer. Beyond this many, the oldest are forgotten. */
const MAX_LIMITERS = 1_000;

const limitsByLimiter = () =>
  sharedByCopies("openLimits", () => new Map<LimiterRef, Map<string, OpenLimit>>());

/** Returns the same value for two stores that may have the same counts, such as two of redisStore() with one URL. */
export function identifyStore(store: Store | undefined): unknown {
  return store && unwrapStore(store).isShared ? identityOf(store) : store;
}

const countsByClient = new WeakMap<object, Map<unknown, symbol>>();

/** Like identifyStore(), but only if that is certain: two clients that hide their servers may have different ones. */
export function identifyCounts(store: Store | undefined): unknown {
  const identity = identifyStore(store);
  const client = store && clientOf(store);
  if (client === undefined) return identity;

  return countsByClient.getOrInsert(client, new Map()).getOrInsert(identity, Symbol());
}

/** @throws TidegateError INVALID_OPTION if an open limit of another size has the same count. A dev server warns. */
export function rejectSharedCount(
  { store, policy, windowMs, size }: OpenLimit,
  warn: Warn = emitWarning,
): void {
  if (store === undefined) return;

  for (const limits of limitsByLimiter().values()) {
    const other = limits.get(policy);
    if (other?.store !== store || other.windowMs !== windowMs || other.size === size) continue;

    const otherSize = typeof other.size === "number" ? `a limit of ${other.size}` : "another limit";
    const error = invalid({
      path: ["name"],
      wrong: `${show(policy)} already belongs to ${otherSize} with this store and window, whose count it would share`,
      remedy: 'give each limit its own name, such as name: "login"',
    });
    if (!isDevServer()) throw error;

    // A dev server creates a limit again after each edit, which looks the same.
    const message = `Unless your dev server has just reloaded this limit, production will not start: ${error.message}`;
    reportOnce(warn, "TIDEGATE_SHARED_COUNT", message, policy);
  }
}

/** Keeps the limit until its limiter is closed. */
export function registerLimit(limiter: Limiter, limit: OpenLimit): void {
  const known = limitsByLimiter()
    .entries()
    .find(([ref]) => ref.deref() === limiter);
  (known?.[1] ?? registerLimiter(limiter)).set(limit.policy, limit);
}

function registerLimiter(limiter: Limiter): Map<string, OpenLimit> {
  // A limiter in memory is never closed, and must not stay for ever. Older Cloudflare Workers lack WeakRef.
  const ref = "WeakRef" in globalThis ? new WeakRef(limiter) : { deref: () => limiter };
  const limits = new Map<string, OpenLimit>();
  setNewest(limitsByLimiter(), ref, limits, MAX_LIMITERS);
  limiter.onClose?.(() => limitsByLimiter().delete(ref));
  return limits;
}

/**
 * For tests: clears the counts of all limits that `limitRequests()` has created in this process, also in their stores.
 * @throws TidegateError STORE_UNAVAILABLE if a store is down, or cannot list its keys.
 * @example
 * import { beforeEach } from "node:test";
 *
 * beforeEach(resetRequestLimits);
 */
export async function resetRequestLimits(): Promise<void> {
  for (const [ref, limits] of limitsByLimiter()) {
    const limiter = ref.deref();
    if (limiter === undefined) continue;

    for (const policy of limits.keys()) {
      const keys = await Array.fromAsync(listStoredKeys(limiter, policy));
      for (const key of keys) await limiter.reset({ policy, key });
    }
  }
}
