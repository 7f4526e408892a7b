// The Limiter interface and its requests and results. createLimiter() returns one; middlewares depend on nothing else.

import type { AlgorithmName } from "./algorithms/algorithms.ts";
import type { Decision } from "./decision.ts";
import type { PolicyOptions } from "./policy/policy.ts";

/**
 * A policy name that the compiler checks against `Name`: "apo" for "api" does not compile. A plain `string` is checked
 * at run time. `Given` is the inferred type of the argument.
 */
export type PolicyName<Name extends string, Given extends string> =
  | Name
  | (string extends Given ? Given : never);

/** A request for units of a policy, counted for one key. */
export interface CheckRequest<Name extends string = string> {
  /** Default: the limiter's `defaultPolicy`, which also decides requests that name an unknown policy. */
  readonly policy?: Name | undefined;
  /**
   * The caller that is counted, such as a user, an API key or an address: 1 to 65,536 characters. A key of more than
   * 200 characters is counted by its hash.
   */
  readonly key: string;
  /**
   * Units to take, up to 999,999,999,999,999; default 1. A cost of 0 takes nothing. Only a blocked key is denied it.
   */
  readonly cost?: number | undefined;
  /**
   * Idempotency key, 1 to 128 characters, for a retry after a timeout. The same id for the same policy and key returns
   * the same decision and is charged once, for as long as the policy's `idTtl`. A denial is remembered until its
   * `retryAfterMs` has passed, and for 10 s at most.
   */
  readonly id?: string | undefined;
  /**
   * Limits that replace the policy's for this request, unless an override applies to the key. If they differ from those
   * of the key's last request, the count carries over. Pass the same list each time, and do not change it: it is
   * checked only once. Rejected for reservations, permits and coordination "gossip".
   */
  readonly ownLimits?: PolicyOptions["limits"] | undefined;
}

/** One limit of a policy, for headers and status pages. */
export interface LimitDescription {
  readonly name: string;
  readonly algorithm: AlgorithmName;
  /** Capacity, count or permits, in units. For a leaky bucket: its queue plus one. */
  readonly limit: number;
  /**
   * Length of the window, time to refill an empty bucket, or ttl of a permit, in milliseconds, rounded up. For a
   * calendar window: 1, 7, 28 or 365 days.
   */
  readonly windowMs: number;
  /** Whether requests beyond this limit are admitted and flagged instead of denied. */
  readonly soft: boolean;
}

/** The limits that apply to one key, or to all keys without an override. */
export interface PolicyDescription {
  readonly name: string;
  /** Empty if the key is unlimited or blocked. */
  readonly limits: readonly LimitDescription[];
  /** Whether the policy admits every request and only reports denials. */
  readonly shadow: boolean;
}

/** Result of `explain`. */
export interface KeyExplanation {
  /** The result of `peek`. */
  readonly decision: Required<Decision>;
  /** The `key` of the override that applies, as it was written. */
  readonly override: string | undefined;
  /** The decision of the policy's candidate. A key with an override has none. */
  readonly candidate: Required<Decision> | undefined;
}

/** Options of a single call, such as `peek` or `reserve`. */
export interface CallOptions {
  /** Rejects the call with the signal's reason. A request that was already sent to a store may still be counted. */
  readonly signal?: AbortSignal;
}

/** The second argument of `check`. */
export interface CheckOptions extends CallOptions {
  /**
   * For work that is done already: a denied cost is charged too, in the same atomic step. That can put the key in debt,
   * by at most its limit. Rejected together with an `id`, and by a client of the service.
   */
  readonly chargeDenied?: boolean;
}

/** A request that takes an estimate of `cost` units until `settle` sets the true cost. */
export interface ReserveRequest<Name extends string = string> extends CheckRequest<Name> {
  /**
   * How long the reservation can be settled, e.g. "30s" or milliseconds, at most a day; default "1m". After that, the
   * estimate stays charged.
   */
  readonly ttl?: string | number | undefined;
}

/** Result of `reserve`: a decision that can be passed to `settle`. */
export interface Reservation extends Decision {
  readonly id: string;
  /** The estimate, in units. */
  readonly cost: number;
  readonly ttlMs: number;
}

/** Result of `settle`. The decision describes the key after the settlement, like a `peek` with cost 0. */
export interface Settlement extends Decision {
  /**
   * False if there was nothing to settle: the reservation is unknown, its ttl has ended (the estimate stays charged),
   * or it took no units because only shadow mode admitted it.
   */
  readonly settled: boolean;
}

/** Result of `acquire`: a decision that can be passed to `release` and `extend`. */
export interface Permit extends Decision {
  readonly id: string;
  /** Units held. If the permit was already held under this id, the units it was first acquired with. */
  readonly cost: number;
  /**
   * Milliseconds until the permit expires unless it is released or extended. If it was already held: the rest of its
   * ttl, at least 1. 0 if there is no permit to expire: it was denied, only shadow mode admitted it, the key is
   * unlimited, or the store is unavailable and the policy admits.
   */
  readonly ttlMs: number;
}

/** Identifies a permit or a reservation. Every Permit and every Reservation is a Held. */
export interface Held {
  readonly policy?: string | undefined;
  readonly key: string;
  readonly id: string;
}

/** Result of `withPermit`: the result of the work, or the denial. */
export type PermitResult<Value> =
  | { readonly allowed: true; readonly permit: Permit; readonly value: Value }
  | { readonly allowed: false; readonly permit: Permit };

/**
 * Decides requests. A denial is a return value. Calls reject with a TidegateError if the request is invalid, the
 * limiter is closed, or the store is needed and does not answer.
 *
 * `Name` is the union of the policy names, so the compiler rejects a misspelt one. A plain `Limiter` accepts any name.
 */
export interface Limiter<Name extends string = string> {
  /** Decides one request and takes its cost if admitted. If `delayMs` is above 0, wait that long before you proceed. */
  check<Given extends string>(
    request: CheckRequest<PolicyName<Name, Given>>,
    options?: CheckOptions,
  ): Promise<Decision>;
  /**
   * Like `check`, but without a promise: decides if this node's memory can, as with `local`, `gossip` or a lease of
   * `hybrid`. Returns undefined, and takes nothing, if a shared store must be asked: call `check` then. Throws where
   * `check` rejects.
   */
  checkNow<Given extends string>(
    request: CheckRequest<PolicyName<Name, Given>>,
  ): Decision | undefined;
  /**
   * Decides several independent requests in order, in one round trip. If one is invalid, the call rejects and nothing
   * is taken. If an id was used for a different request before, the call rejects too, but the other requests are
   * decided.
   */
  checkAll<Given extends string>(
    requests: readonly CheckRequest<PolicyName<Name, Given>>[],
    options?: CallOptions,
  ): Promise<Decision[]>;
  /**
   * Decides 1 to 256 requests, for several policies and keys, as one: if one is denied, nothing is taken from any. The
   * decision has the numbers of the most restrictive request.
   *
   * Atomic in memory, on one Redis, and in a Redis Cluster if all keys share a slot. Otherwise, units taken in one slot
   * are given back if another slot denies; until then, other requests may be denied because of them.
   * @param options.id idempotency key for all requests together, in any order; they must not have ids of their own. It
   * is stored with the first request by policy and key, for the longest `idTtl` among them. If it was used for other
   * requests before, the call rejects and nothing is taken.
   * @param options.each receives the own decision of each policy and key before the call resolves. After a denial, some
   * may be missing. Rejected together with `id`.
   */
  checkEvery<Given extends string>(
    requests: readonly CheckRequest<PolicyName<Name, Given>>[],
    options?: CallOptions & {
      readonly id?: string | undefined;
      readonly each?: (decision: Decision) => void;
    },
  ): Promise<Decision>;
  /**
   * Returns the decision that `check` would return, and takes nothing. Its `limits` has every limit of the policy; only
   * the one in `limitName` if an override blocks the key or makes it unlimited, or if the store does not answer.
   */
  peek<Given extends string>(
    request: CheckRequest<PolicyName<Name, Given>>,
    options?: CallOptions,
  ): Promise<Required<Decision>>;
  /** Like `peek`, with the override that applies and the decision of the candidate. */
  explain<Given extends string>(
    request: CheckRequest<PolicyName<Name, Given>>,
  ): Promise<KeyExplanation>;
  /**
   * Like `check`, but an admitted request resolves after its `delayMs`. Requests of this limiter for the same policy
   * and key go first come, first served. If the signal aborts the wait, the units stay taken.
   */
  schedule<Given extends string>(
    request: CheckRequest<PolicyName<Name, Given>>,
    options?: CallOptions,
  ): Promise<Decision>;
  /** Takes an estimate now. Call `settle` when you have the true cost. */
  reserve<Given extends string>(
    request: ReserveRequest<PolicyName<Name, Given>>,
    options?: CallOptions,
  ): Promise<Reservation>;
  /**
   * Replaces a reservation's estimate by `actual` units. It gives back the difference, except for units that the limit
   * has restored by itself since; or it charges the excess, which can put the key in debt, by at most its limit.
   * Settling again has no effect. A `check` with an `id` can be settled in the same way, within the policy's `idTtl`.
   */
  settle(reservation: Held, actual: number, options?: CallOptions): Promise<Settlement>;
  /** Gives back the last `cost` units taken, never more than are in use. The decision describes the key afterwards. */
  refund<Given extends string>(
    request: CheckRequest<PolicyName<Name, Given>>,
    options?: CallOptions,
  ): Promise<Decision>;
  /**
   * Acquires a permit of a policy with a concurrency limit; its other limits are charged as by `check`. If a permit is
   * already held under the request's id, nothing is taken and that permit is returned.
   */
  acquire<Given extends string>(
    request: CheckRequest<PolicyName<Name, Given>>,
    options?: CallOptions,
  ): Promise<Permit>;
  /** Releases a permit. Returns false if it was no longer held. */
  release(permit: Held, options?: CallOptions): Promise<boolean>;
  /** Restarts the ttl of a permit. Returns false if it was no longer held. */
  extend(permit: Held, options?: CallOptions): Promise<boolean>;
  /**
   * Acquires a permit, runs `work`, extends the permit while it runs, and releases it afterwards, also if `work`
   * throws. If the permit is denied, `work` does not run. Its signal aborts if the permit is lost or `options.signal`
   * aborts.
   */
  withPermit<Value, Given extends string = string>(
    request: CheckRequest<PolicyName<Name, Given>>,
    work: (permit: Permit, signal: AbortSignal) => Promise<Value>,
    options?: CallOptions,
  ): Promise<PermitResult<Value>>;
  /** Clears the counts of a key and releases its permits. */
  reset<Given extends string>(request: {
    readonly policy?: PolicyName<Name, Given> | undefined;
    readonly key: string;
  }): Promise<void>;
  /**
   * Describes a policy; with a key, the limits of its requests: those of an override, or of the `defaultPolicy` if
   * there is no policy of this name.
   * @throws TidegateError UNKNOWN_POLICY
   */
  describe<Given extends string>(
    policy: PolicyName<Name, Given>,
    key?: string,
    ownLimits?: CheckRequest["ownLimits"],
  ): PolicyDescription;
  /**
   * Adds or replaces a policy, for all later calls. Each limit keeps its count. If a limit is raised,
   * the difference is available at once. If it is lowered below the units in use, requests are denied until enough are
   * back.
   * @throws TidegateError INVALID_OPTION; the old policy then stays in force.
   */
  setPolicy<Given extends string>(name: PolicyName<Name, Given>, options: PolicyOptions): void;
  /**
   * Removes a policy. Its counts expire by themselves.
   * @throws TidegateError UNKNOWN_POLICY, or INVALID_OPTION for the `defaultPolicy`.
   */
  deletePolicy<Given extends string>(name: PolicyName<Name, Given>): void;
  /**
   * Only a client of the service has it. Returns a promise, which never rejects, while `describe` lacks the policies of
   * the service. A middleware awaits it first.
   */
  connecting?(): Promise<void> | undefined;
  /** Resolves if the store can decide; otherwise rejects with STORE_UNAVAILABLE within a second. */
  ping(): Promise<void>;
  /**
   * Waits for the calls in flight, then closes everything that the limiter opened. Later calls reject with
   * LIMITER_CLOSED. Requests that wait in schedule() still get their turn. Permits end with their ttl.
   */
  close(): Promise<void>;
}
