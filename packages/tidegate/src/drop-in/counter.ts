// The limiter behind a drop-in store. The other library passes its numbers with each call, so they are its `limits`.

import type { Limit } from "../algorithms/algorithms.ts";
import { fixedWindow } from "../algorithms/fixed-window/definition.ts";
import { slidingLog } from "../algorithms/sliding-log/definition.ts";
import { slidingWindow } from "../algorithms/sliding-window/definition.ts";
import { createLimiter } from "../create-limiter.ts";
import type { Decision } from "../decisions/decision.ts";
import { isUnavailable, OVERLOADED, TidegateError } from "../errors.ts";
import type { CheckRequest, HintedLimiter, Limiter } from "../limiter.ts";
import { MAX_DURATION_MS } from "../options/duration.ts";
import { MAX_UNITS, optionError, validateOptions, validateWord } from "../options/options.ts";
import { getOrCreate } from "../platform/collections.ts";
import type { PolicyOptions } from "../policy/policy-options.ts";
import { SHORT_QUEUE } from "../policy/request.ts";
import { identityOf, type Store, unwrapStore } from "../ports/handles.ts";
import { isDevServer } from "../runtime/host.ts";
import { emitWarning } from "../runtime/warnings.ts";

/** Options of all drop-in stores. */
export interface DropInOptions {
  /** Keeps the counts: `redisStore({ url })` of "tidegate/redis". Several drop-in stores can share one. */
  readonly store: Store;
  /** As in createLimiter(): a name of its own, so that a dev server opens only one connection. Default: none. */
  readonly singleton?: string | undefined;
  /**
   * The name of the counts. Give each store its own, which must be equal on all nodes. With a shared `store`, it is
   * required for express-rate-limit and @fastify/rate-limit, whose limiters have no names. Default "".
   */
  readonly prefix?: string;
  /** Timeout of a call to the store, "1ms" to "1s". Default "1s". */
  readonly timeout?: string | number;
  /**
   * If the store does not answer: "error" passes STORE_UNAVAILABLE to the library, "allow" ignores it, and "local"
   * counts the whole limit in the memory of each process. Default "error"; for better-auth, "local".
   */
  readonly onStoreFailure?: "error" | "allow" | "local";
}

/** The numbers of one call. */
export interface HitRule {
  readonly windowMs: number;
  /** Most hits in a window. By default, all hits are counted, and none is denied. */
  readonly limit?: number;
  /** Whether the window slides. By default, the first hit of a key starts it. */
  readonly slides?: boolean;
  /** Number of hits to add or remove. Default 1. */
  readonly cost?: number;
  /** How long a denial blocks the key. Default 0. */
  readonly blockMs?: number;
}

/** The numbers may come from a function of the request, so their cache is bounded. */
const MAX_RULES = 1_000;
/** Above this limit, a log of all hits would take too much memory. */
export const MAX_LOGGED = 10_000;

interface HostTraits {
  /** Whether the host passes no name of its limiter, so that only the prefix keeps two of them apart. */
  readonly isUnnamed?: boolean;
  readonly defaultOnFailure?: "error" | "local";
}

/** The last open counter that has claimed each name. */
type Claims = Map<string, { readonly counter: Counter; readonly isReported: boolean }>;
/** Shared stores with equal options have the same counts, but each store in memory has its own. */
const sharedClaims: Claims = new Map();
const memoryClaims = new WeakMap<Store, Claims>();

export class Counter {
  readonly #name: string;
  readonly #options: DropInOptions;
  readonly #policy: PolicyOptions;
  #limiter!: Limiter;
  #isOpen = false;
  readonly #limits = new Map<string, readonly Limit[]>();
  readonly #blockingPolicies = new Set<string>();

  /** @param name of the other library; it becomes the name of the policy. */
  constructor(name: string, options: DropInOptions, traits: HostTraits = {}) {
    const { defaultOnFailure = "error" } = traits;
    validateOptions(`the store for ${name}`, options, [
      "store",
      "singleton",
      "prefix",
      "timeout",
      "onStoreFailure",
    ]);
    const { store, prefix = "", timeout = "1s", onStoreFailure = defaultOnFailure } = options;
    if (store === undefined) throw optionError("store", "a store made by redisStore()", store);
    if (typeof prefix !== "string") throw optionError("prefix", "a string", prefix);
    validateWord("onStoreFailure", onStoreFailure, ["error", "allow", "local"]);
    this.#name = name;
    this.#options = { store, prefix, onStoreFailure, singleton: options.singleton };
    this.#policy = {
      limits: [buildLimit({ windowMs: 60_000 })],
      timeout,
      onStoreFailure: onStoreFailure === "local" ? "local" : "allow",
    };
    const needsWholeStore = traits.isUnnamed && prefix === "";
    if (needsWholeStore && (unwrapStore(store).isShared || claimsOf(store).has(name))) {
      const remedy = `without one, all limiters of ${name} on this store would share their counts`;
      throw optionError("prefix", 'a name such as "login"', options.prefix, remedy);
    }
    this.open();
    if (needsWholeStore) claimsOf(store).set(name, { counter: this, isReported: false });
  }

  /** Opens the counter again after close(), because tests start one application several times. */
  open(): void {
    if (this.#isOpen) return;
    this.#limiter = createLimiter({
      singleton: this.#options.singleton,
      store: this.#options.store,
      policies: { [this.#name]: this.#policy },
    });
    this.#blockingPolicies.clear();
    this.#isOpen = true;
  }

  /** Registers a limiter of the other library. Warns once if another one in this process uses the same counts. */
  claim(scope = "", remedy = "Give each a store with its own prefix."): void {
    const { store, prefix, singleton } = this.#options;
    const claims = claimsOf(store);
    const name = JSON.stringify([identityOf(store), this.#name, prefix, scope]);
    const last = claims.get(name);
    const isReload =
      last && last.counter !== this && singleton && last.counter.#options.singleton === singleton;
    const isTaken = last !== undefined && !(isReload && isDevServer());
    if (last || claims.size < MAX_RULES) claims.set(name, { counter: this, isReported: isTaken });
    if (!isTaken || last.isReported) return;
    const message = `Two limiters of ${this.#name} have the prefix "${prefix}", and share their counts. ${remedy}`;
    emitWarning({ code: "TIDEGATE_SHARED_COUNTS", message });
  }

  /** Adds a hit, reads the count, or removes a hit. `key` has the parts that identify the count. */
  async call(
    method: "check" | "peek" | "refund",
    key: readonly unknown[],
    rule: HitRule,
  ): Promise<Decision & { readonly hits: number }> {
    const request = this.#buildRequest(key, rule);
    const answer =
      method === "check"
        ? (this.#limiter as HintedLimiter).check(request, undefined, SHORT_QUEUE)
        : this.#limiter[method](request);
    let decision = await answer.catch(this.#ignoreOutage);
    if (decision === undefined || decision.source === "fail-open") {
      if (this.#options.onStoreFailure === "error")
        throw new TidegateError(
          "STORE_UNAVAILABLE",
          "the store of the rate limiter does not answer",
        );
      decision ??= await this.#limiter.peek(request);
    }
    // A hit that the store has missed counts as the first.
    return {
      ...decision,
      hits: Math.max(decision.limit - decision.remaining, method === "check" ? 1 : 0),
    };
  }

  async reset(key: readonly unknown[]): Promise<void> {
    const request = { policy: this.#name, key: this.#buildKey(key) };
    await this.#limiter.reset(request).catch(this.#ignoreOutage);
  }

  async close(): Promise<void> {
    this.#isOpen = false;
    const claims = claimsOf(this.#options.store);
    for (const [name, { counter }] of claims) if (counter === this) claims.delete(name);
    await this.#limiter.close();
  }

  readonly #ignoreOutage = (error: unknown): undefined => {
    if (!isUnavailable(error) || error === OVERLOADED || this.#options.onStoreFailure === "error")
      throw error;
  };

  #buildKey(parts: readonly unknown[]): string {
    return JSON.stringify([this.#options.prefix, ...parts.map(String)]);
  }

  #buildRequest(key: readonly unknown[], rule: HitRule): CheckRequest {
    const { windowMs, limit, slides, cost = 1, blockMs = 0 } = rule;
    if (this.#limits.size + this.#blockingPolicies.size >= MAX_RULES) {
      // The counts stay in the store.
      for (const name of this.#blockingPolicies) this.#limiter.deletePolicy(name);
      this.#blockingPolicies.clear();
      this.#limits.clear();
    }
    const numbers = `${limit}/${windowMs}/${slides}`;
    const limits = getOrCreate(this.#limits, numbers, () => [buildLimit(rule)]);
    const policy = blockMs > 0 ? `${this.#name}-${durationOf(blockMs)}` : this.#name;
    if (blockMs > 0 && !this.#blockingPolicies.has(policy)) {
      this.#limiter.setPolicy(policy, { ...this.#policy, blockFor: `${durationOf(blockMs)}ms` });
      this.#blockingPolicies.add(policy);
    }
    return { policy, key: this.#buildKey(key), cost, limits };
  }
}

/**
 * Validates a number that the other library passes. Those libraries also work with digits from the environment.
 * @throws TidegateError INVALID_OPTION
 */
export function hostNumber(field: string, value: unknown, remedy?: string): number {
  const number = typeof value === "string" && value !== "" ? Number(value) : value;
  if (typeof number === "number" && number >= 0) return number;
  throw optionError(field, "a number, at least 0", value, remedy);
}

function claimsOf(store: Store): Claims {
  if (unwrapStore(store).isShared) return sharedClaims;
  return getOrCreate(memoryClaims, store, () => new Map());
}

function buildLimit({ limit = MAX_UNITS, windowMs, slides }: HitRule): Limit {
  const options = {
    name: "hits",
    limit: Math.min(Math.floor(limit), MAX_UNITS),
    window: `${durationOf(windowMs)}ms`,
  };
  if (!slides || limit >= MAX_UNITS) return fixedWindow({ ...options, start: "first-request" });
  return limit <= MAX_LOGGED ? slidingLog(options) : slidingWindow(options);
}

/** The other libraries accept any number, such as Number.MAX_SAFE_INTEGER for "for ever". */
function durationOf(milliseconds: number): number {
  return Math.min(Math.max(Math.ceil(milliseconds), 1), MAX_DURATION_MS);
}
