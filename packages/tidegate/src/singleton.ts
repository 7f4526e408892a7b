// The option `singleton`: one limiter for a process, however often a bundler or a dev server runs the module that
// creates it. The first createLimiter() with a name creates the limiter. Later ones return it, with its counts and its
// connection, and apply the edits that the developer has made meanwhile.

import { contextOf } from "./calls/call-context.ts";
import type { Limiter } from "./limiter.ts";
import type { LimiterOptions } from "./limiter-options.ts";
import { invalid, show } from "./options/problem.ts";
import { sharedByCopies } from "./platform/shared-by-copies.ts";
import { identityOf, unwrapStore } from "./ports/handles.ts";
import { HOOKS, type InternalTelemetry } from "./ports/telemetry.ts";
import { isDevServer } from "./runtime/host.ts";
import { emitWarning } from "./runtime/warnings.ts";

type CreateLimiter = (telemetry: InternalTelemetry) => Limiter;

/**
 * A process may have several copies of the library. They share only this function, so that the copy which created a
 * limiter is the one that updates it.
 */
type UpdateSingleton = (options: LimiterOptions) => Limiter;

/**
 * A singleton always has these hooks, so that a later call can add its own in their place. It cannot have all hooks,
 * because the mere presence of the others changes how a limiter reports events.
 */
const DEFAULT_HOOKS: InternalTelemetry = {
  onDecision() {},
  onThreshold() {},
  onWarning: emitWarning,
};

/** Returns the open limiter of this name with the new policies and hooks, or else creates one. */
export function getOrCreateSingleton(
  name: string,
  options: LimiterOptions,
  create: CreateLimiter,
): Limiter {
  const singletons = sharedByCopies("singletons", () => new Map<string, UpdateSingleton>());
  const updateExisting = singletons.get(name);
  if (updateExisting !== undefined) return updateExisting(options);

  const singleton = new Singleton(name, options, create);
  const update: UpdateSingleton = (laterOptions) => singleton.update(laterOptions);
  singletons.set(name, update);

  // close() frees the name. At a second close(), the name may belong to a new limiter.
  const { limiter } = singleton;
  const { close } = limiter;
  limiter.close = (closeOptions) => {
    if (singletons.get(name) === update) singletons.delete(name);
    return close(closeOptions);
  };
  return limiter;
}

class Singleton {
  readonly limiter: Limiter;
  readonly #name: string;
  /** The policies of the latest call, by name. */
  readonly #policyJson = new Map<string, string>();
  /** The options of the first call that only a restart can change. */
  readonly #fixedOptions: Record<string, unknown>;
  /** The hooks of the latest call. */
  #hooks: InternalTelemetry | undefined;

  constructor(name: string, options: LimiterOptions, create: CreateLimiter) {
    this.#name = name;
    this.#hooks = options.telemetry;
    this.limiter = create(forwardHooks(() => this.#hooks));

    for (const [policyName, policy] of Object.entries(options.policies)) {
      this.#policyJson.set(policyName, JSON.stringify(policy));
    }
    this.#fixedOptions = listFixedOptions(options);
  }

  /** Applies the options of a later createLimiter(). */
  update(options: LimiterOptions): Limiter {
    releaseSpareStore(options);

    const changed = this.#findChangedPolicies(options);
    if (changed.length > 0) this.#rejectOrWarnOfEdit(changed);
    this.#updatePolicies(options);

    this.#hooks = options.telemetry;
    this.#warnOfFixedOptions(options);
    return this.limiter;
  }

  /** Returns the names of the policies that were edited, added or removed. */
  #findChangedPolicies({ policies }: LimiterOptions): string[] {
    const names = new Set([...this.#policyJson.keys(), ...Object.keys(policies)]);
    return [...names].filter(
      (name) => JSON.stringify(policies[name]) !== this.#policyJson.get(name),
    );
  }

  /**
   * We cannot tell an edit from a second limiter that has the same name by mistake, and would replace the limits of the
   * first. So only a dev server accepts new policies.
   */
  #rejectOrWarnOfEdit(changed: readonly string[]): void {
    const policies = changed.map(show).join(", ");
    if (!isDevServer()) {
      throw invalid({
        path: ["singleton"],
        wrong: `${show(this.#name)} is already the name of a limiter with other policies (${policies})`,
        remedy:
          "give each limiter its own name; to apply edits in a dev server, set NODE_ENV=development",
      });
    }

    const message =
      `The singleton "${this.#name}" has new policies (${policies}). ` +
      "If you did not just edit them, two limiters have this name: give each its own.";
    contextOf(this.limiter).warn({ code: "TIDEGATE_SINGLETON_REPLACED", message });
  }

  /** Applies only the differences from the last call, so that a bundle which loads late does not undo setPolicy(). */
  #updatePolicies({ policies, defaultPolicy }: LimiterOptions): void {
    const { entries, editor } = contextOf(this.limiter);
    for (const [name, policy] of Object.entries(policies)) {
      const json = JSON.stringify(policy);
      if (json !== this.#policyJson.get(name)) editor.set(name, policy);
      this.#policyJson.set(name, json);
    }

    // The default policy cannot be deleted, so it must change first.
    entries.setDefault(defaultPolicy);

    const removed = [...this.#policyJson.keys()].filter((name) => !Object.hasOwn(policies, name));
    for (const name of removed) {
      if (entries.named(name) !== undefined) editor.delete(name);
      this.#policyJson.delete(name);
    }
  }

  #warnOfFixedOptions(options: LimiterOptions): void {
    for (const [option, value] of Object.entries(listFixedOptions(options))) {
      if (value === this.#fixedOptions[option]) continue;

      const message =
        `The singleton "${this.#name}" keeps its earlier ${option}. ` +
        "To apply the change, restart the process.";
      contextOf(this.limiter).warn({ code: "TIDEGATE_RESTART_NEEDED", message });
    }
  }
}

/**
 * Each run of the module creates a new store, which the singleton does not use. A store closes its connection when its
 * last user leaves, so we join it and leave at once. That does no harm if a limiter uses it.
 */
function releaseSpareStore(options: LimiterOptions): void {
  const store = options.store && unwrapStore(options.store);
  if (!store?.isShared) return;

  store.remote.attach(undefined);
  void store.remote.detach(undefined);
}

/** A limiter keeps the hooks that it was created with. These pass each event on to the current ones. */
function forwardHooks(currentHooks: () => InternalTelemetry | undefined): InternalTelemetry {
  const forwarders = listHooks(currentHooks()).map((name) => {
    const forward = (...args: unknown[]) => {
      const hooks = currentHooks();
      const hook = hooks?.[name] ?? DEFAULT_HOOKS[name];
      return hook && Reflect.apply(hook, hooks, args);
    };
    return [name, forward];
  });
  return Object.fromEntries(forwarders);
}

/** Returns the names of the given hooks and the default ones. */
function listHooks(hooks: InternalTelemetry | undefined) {
  return HOOKS.filter((name) => hooks?.[name] ?? DEFAULT_HOOKS[name]);
}

/** Returns the options that an open limiter cannot change, as values that `===` compares across copies. */
function listFixedOptions(options: LimiterOptions): Record<string, unknown> {
  const { store, coordination, maxBytes, expectedNodes, region, clock, gossip } = options;
  return {
    store: store && identityOf(store),
    coordination,
    maxBytes,
    expectedNodes,
    region,
    clock,
    gossip: gossip !== undefined,
    "set of hooks": listHooks(options.telemetry).join(),
  };
}
