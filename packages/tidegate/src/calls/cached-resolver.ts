// Keeps the policy of a middleware at hand until the limiter's next edit. Compared with describe() and checkNow() for
// each request, that saves a tenth of the middleware's time in memory.

import type { Limiter } from "../limiter.ts";
import { validateKey } from "../policy/request.ts";
import type { PolicyResolver, ResolvedPolicy } from "../ports/policy-resolver.ts";
import type { CallContext } from "./call-context.ts";
import { checkDirectlyNow, createDirectCheck } from "./direct-check.ts";
import type { PolicyEntry } from "./requests/policy-entry.ts";

type WithEntry = ResolvedPolicy & { readonly entry: PolicyEntry };

type SkippedMethods = Pick<Limiter, "checkNow" | "describe">;

/** Returns the function that a new limiter offers to middlewares. Each passes the limiter as it has received it. */
export function createResolvers(context: CallContext, { checkNow, describe }: Limiter) {
  return (policy: string, limiter: Limiter): PolicyResolver =>
    new CachedResolver(context, policy, limiter, { checkNow, describe });
}

class CachedResolver implements PolicyResolver {
  readonly #context: CallContext;
  readonly #name: string;
  readonly #limiter: Limiter;
  readonly #original: SkippedMethods;
  #resolved: WithEntry | undefined;
  /** That of the limiter's policies at the last lookup. */
  #generation = -1;

  constructor(context: CallContext, name: string, limiter: Limiter, original: SkippedMethods) {
    this.#context = context;
    this.#name = name;
    this.#limiter = limiter;
    this.#original = original;
  }

  resolve(key: string): ResolvedPolicy | undefined {
    const { checkNow, describe } = this.#limiter;
    if (checkNow !== this.#original.checkNow || describe !== this.#original.describe)
      return undefined;

    const { entries } = this.#context;
    if (this.#generation !== entries.generation) {
      this.#resolved = lookUp(this.#context, this.#name);
      this.#generation = entries.generation;
    }

    // Overrides and grants also end by the clock, without an edit, so this answer is never cached.
    const resolved = this.#resolved;
    const applies = resolved !== undefined && !entries.targets.isOverridden(resolved.entry, key);
    return applies ? resolved : undefined;
  }
}

function lookUp(context: CallContext, name: string): WithEntry | undefined {
  const entry = context.entries.named(name);
  const policy = entry?.direct;
  if (entry === undefined || policy === undefined || policy.delays) return undefined;

  return {
    entry,
    description: context.entries.describe(name, undefined),
    checkNow(key, cost) {
      context.requireOpen();
      return checkDirectlyNow(context, createDirectCheck(context, entry, validateKey(key), cost));
    },
  };
}
