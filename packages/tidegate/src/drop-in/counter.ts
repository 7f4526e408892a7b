// Counts hits for another rate limiting library, such as express-rate-limit. Each drop-in store adapts a Counter to the
// interface that its library expects. The library passes its numbers with each call, so our limiter has only a
// placeholder policy, and each request brings its own `limits`.

import { createLimiter } from "../create-limiter.ts";
import type { Decision } from "../decisions/decision.ts";
import { isUnavailable, OVERLOADED, TidegateError } from "../errors.ts";
import type { CheckRequest, HintedLimiter, Limiter } from "../limiter.ts";
import { withoutPolicyPath } from "../options/problem.ts";
import { SHORT_QUEUE } from "../policy/hints.ts";
import type { PolicyOptions } from "../policy/policy-options.ts";
import { CountClaims } from "./count-claims.ts";
import { buildLimit, type HitRule } from "./hit-rule.ts";
import { type DropInOptions, type DropInSettings, readOptions } from "./options.ts";
import { RuleCache } from "./rule-cache.ts";

/** Add a hit, read the count, or remove a hit. */
export type CounterMethod = "check" | "peek" | "refund";

interface LibraryTraits {
  /** Whether the library passes no name of its limiter, so that only the prefix keeps two of them apart. */
  readonly isUnnamed?: boolean;
  readonly defaultOnFailure?: "error" | "local";
}

const PLACEHOLDER_RULE = { windowMs: 60_000 };

export class Counter {
  /** Warns about limiters that share their counts by accident. */
  readonly claims: CountClaims;

  readonly #library: string;
  readonly #settings: DropInSettings;
  readonly #policy: PolicyOptions;
  readonly #rules: RuleCache;
  #limiter: Limiter;
  #isClosed = false;

  /** @param library the name of the other library. It becomes the name of the policy. */
  constructor(library: string, options: DropInOptions, traits: LibraryTraits = {}) {
    this.#library = library;
    this.#settings = readOptions(library, options, traits.defaultOnFailure);
    this.claims = new CountClaims(library, this.#settings);

    const { prefix, timeout, onStoreFailure } = this.#settings;
    this.#policy = {
      limits: [buildLimit(PLACEHOLDER_RULE)],
      timeout,
      // A policy has no mode that throws. So under "error" it allows the hit, and call() throws.
      onStoreFailure: onStoreFailure === "local" ? "local" : "allow",
    };
    this.#rules = new RuleCache(library, this.#policy);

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
    const request = this.#rules.prepareRequest(this.#limiter, this.#buildKey(key), rule);

    let decision: Decision;
    try {
      decision = await this.#send(method, request);
    } catch (error) {
      if (!this.#isToleratedOutage(error)) throw error;
      // During an outage, a refund rejects, but a peek still returns a decision.
      decision = await this.#limiter.peek(request);
    }

    if (decision.source === "fail-open" && this.#settings.onStoreFailure === "error") {
      throw new TidegateError("STORE_UNAVAILABLE", "the store of the rate limiter does not answer");
    }

    // If the store has failed, the decision shows no hits. The library must still see the one that it has just added.
    const minHits = method === "check" ? 1 : 0;
    return { ...decision, hits: Math.max(decision.limit - decision.remaining, minHits) };
  }

  async reset(key: readonly unknown[]): Promise<void> {
    const request = { policy: this.#library, key: this.#buildKey(key) };
    try {
      await this.#limiter.reset(request);
    } catch (error) {
      if (!this.#isToleratedOutage(error)) throw error;
    }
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
    this.#rules.forgetPolicies();
    this.#isClosed = false;
  }

  #createLimiter(): Limiter {
    const { singleton, store, maxBytes, telemetry } = this.#settings;
    const policies = { [this.#library]: this.#policy };
    return withoutPolicyPath(() =>
      createLimiter({ singleton, store, maxBytes, telemetry, policies }),
    );
  }

  #send(method: CounterMethod, request: CheckRequest): Promise<Decision> {
    if (method !== "check") return this.#limiter[method](request);

    // A client is waiting for this hit, so it queues only briefly for a busy store.
    return (this.#limiter as HintedLimiter).check(request, undefined, SHORT_QUEUE);
  }

  #buildKey(parts: readonly unknown[]): string {
    return JSON.stringify([this.#settings.prefix, ...parts.map(String)]);
  }

  /** Overload is no outage, and always reaches the library. */
  #isToleratedOutage(error: unknown): boolean {
    const isOutage = isUnavailable(error) && error !== OVERLOADED;
    return isOutage && this.#settings.onStoreFailure !== "error";
  }
}
