// Counts hits for another rate limiting library, such as express-rate-limit. Each drop-in store adapts a Counter to the
// interface that its library expects. The library passes its numbers with each call, so our limiter has only a
// placeholder policy, and each request brings its own `limits`.

import type { Limit } from "../algorithms/algorithms.ts";
import { createLimiter } from "../create-limiter.ts";
import type { Decision } from "../decisions/decision.ts";
import { isUnavailable, OVERLOADED, TidegateError } from "../errors.ts";
import type { CheckRequest, HintedLimiter, Limiter } from "../limiter.ts";
import { getOrCreate } from "../platform/collections.ts";
import { SHORT_QUEUE } from "../policy/hints.ts";
import type { PolicyOptions } from "../policy/policy-options.ts";
import { CountClaims } from "./count-claims.ts";
import { buildLimit, clampDuration, type HitRule } from "./hit-rule.ts";
import { type DropInOptions, type DropInSettings, readOptions } from "./options.ts";

/** Add a hit, read the count, or remove a hit. */
export type CounterMethod = "check" | "peek" | "refund";

interface LibraryTraits {
  /** Whether the library passes no name of its limiter, so that only the prefix keeps two of them apart. */
  readonly isUnnamed?: boolean;
  readonly defaultOnFailure?: "error" | "local";
}

const PLACEHOLDER_RULE = { windowMs: 60_000 };

/** The library may compute a different window and limit for each request, so their cache is bounded. */
const MAX_CACHED_RULES = 1_000;

export class Counter {
  /** Warns about limiters that share their counts by accident. */
  readonly claims: CountClaims;

  readonly #library: string;
  readonly #settings: DropInSettings;
  readonly #outages: OutageHandling;
  readonly #policy: PolicyOptions;
  #limiter: Limiter;
  #isClosed = false;

  readonly #limitsByRule = new Map<string, readonly Limit[]>();
  /** A request cannot bring its own `blockFor`, so each duration gets a policy. These are their names. */
  readonly #blockingPolicies = new Set<string>();

  /** @param library the name of the other library. It becomes the name of the policy. */
  constructor(library: string, options: DropInOptions, traits: LibraryTraits = {}) {
    this.#library = library;
    this.#settings = readOptions(library, options, traits.defaultOnFailure);
    this.claims = new CountClaims(library, this.#settings);

    const { prefix, timeout, onStoreFailure } = this.#settings;
    this.#outages = new OutageHandling(onStoreFailure);
    this.#policy = {
      limits: [buildLimit(PLACEHOLDER_RULE)],
      timeout,
      onStoreFailure: this.#outages.policyMode,
    };

    const needsWholeStore = traits.isUnnamed && prefix === "";
    if (needsWholeStore) this.claims.requireUnusedStore(options.prefix);
    this.#limiter = this.#createLimiter();
    if (needsWholeStore) this.claims.claimWholeStore();
  }

  /**
   * Adds, reads or removes a hit, and returns the number of hits in the window.
   * @param key the parts that identify the count, such as a route and a caller.
   * @param rule the window and the limit that the library has passed.
   */
  async call(
    method: CounterMethod,
    key: readonly unknown[],
    rule: HitRule,
  ): Promise<Decision & { readonly hits: number }> {
    const request = this.#buildRequest(key, rule);
    const decisionOrOutage = await this.#send(method, request).catch(
      this.#outages.swallowOrRethrow,
    );
    this.#outages.throwIfStoreFailed(decisionOrOutage);

    // During an outage, a refund rejects, but a peek still returns a decision.
    const decision = decisionOrOutage ?? (await this.#limiter.peek(request));

    // If the store has failed, the decision shows no hits. The library must still see the one that it has just added.
    const minHits = method === "check" ? 1 : 0;
    return { ...decision, hits: Math.max(decision.limit - decision.remaining, minHits) };
  }

  async reset(key: readonly unknown[]): Promise<void> {
    const request = { policy: this.#library, key: this.#buildKey(key) };
    await this.#limiter.reset(request).catch(this.#outages.swallowOrRethrow);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.claims.releaseAll();
    await this.#limiter.close();
  }

  /** Undoes close(), because tests start one application several times. */
  reopen(): void {
    if (!this.#isClosed) return;

    this.#limiter = this.#createLimiter();
    this.#blockingPolicies.clear();
    this.#isClosed = false;
  }

  #createLimiter(): Limiter {
    const { singleton, store } = this.#settings;
    return createLimiter({ singleton, store, policies: { [this.#library]: this.#policy } });
  }

  #send(method: CounterMethod, request: CheckRequest): Promise<Decision> {
    if (method !== "check") return this.#limiter[method](request);

    // A client is waiting for this hit, so it queues only briefly for a busy store.
    return (this.#limiter as HintedLimiter).check(request, undefined, SHORT_QUEUE);
  }

  #buildRequest(key: readonly unknown[], rule: HitRule): CheckRequest {
    const { windowMs, limit, slides, cost = 1, blockMs = 0 } = rule;
    this.#clearCacheIfFull();

    const ruleId = `${limit}/${windowMs}/${slides}`;
    const limits = getOrCreate(this.#limitsByRule, ruleId, () => [buildLimit(rule)]);
    const policy = blockMs > 0 ? this.#ensureBlockingPolicy(clampDuration(blockMs)) : this.#library;
    return { policy, key: this.#buildKey(key), cost, limits };
  }

  #buildKey(parts: readonly unknown[]): string {
    return JSON.stringify([this.#settings.prefix, ...parts.map(String)]);
  }

  /** Returns the name of a policy whose denials block a key for this long. */
  #ensureBlockingPolicy(blockMs: number): string {
    const name = `${this.#library}-${blockMs}`;
    if (!this.#blockingPolicies.has(name)) {
      this.#limiter.setPolicy(name, { ...this.#policy, blockFor: `${blockMs}ms` });
      this.#blockingPolicies.add(name);
    }
    return name;
  }

  /** Only cached limits and policies are dropped. The counts stay in the store. */
  #clearCacheIfFull(): void {
    if (this.#limitsByRule.size + this.#blockingPolicies.size < MAX_CACHED_RULES) return;

    for (const name of this.#blockingPolicies) this.#limiter.deletePolicy(name);
    this.#blockingPolicies.clear();
    this.#limitsByRule.clear();
  }
}

/**
 * Applies the option `onStoreFailure`. A policy has no mode that throws. So for "error", the policy allows the hit, and
 * we throw when its decision shows that the store has failed.
 */
class OutageHandling {
  readonly policyMode: "local" | "allow";
  readonly #throws: boolean;

  constructor(option: DropInSettings["onStoreFailure"]) {
    this.policyMode = option === "local" ? "local" : "allow";
    this.#throws = option === "error";
  }

  /** Swallows the error of an unreachable store, unless the application wants it. Overload is no outage. */
  readonly swallowOrRethrow = (error: unknown): undefined => {
    const isOutage = isUnavailable(error) && error !== OVERLOADED;
    if (!isOutage || this.#throws) throw error;
  };

  throwIfStoreFailed(decision: Decision | undefined): void {
    const hasStoreFailed = decision === undefined || decision.source === "fail-open";
    if (hasStoreFailed && this.#throws) {
      throw new TidegateError("STORE_UNAVAILABLE", "the store of the rate limiter does not answer");
    }
  }
}
