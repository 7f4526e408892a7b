// The option `singleton`: one limiter for a process, however often a bundler or a dev server runs its module.

import { contextOf } from "./calls/call-context.ts";
import type { Limiter } from "./limiter.ts";
import type { LimiterOptions } from "./limiter-options.ts";
import { invalid, show } from "./options/problem.ts";
import { sharedByCopies } from "./platform/shared-by-copies.ts";
import { identityOf, unwrapStore } from "./ports/handles.ts";
import { HOOKS, type InternalTelemetry } from "./ports/telemetry.ts";
import { isDevServer } from "./runtime/host.ts";
import { emitWarning } from "./runtime/warnings.ts";

/** Applies the options of a later call, and returns the limiter. It is code of the copy that created the limiter. */
type UpdateSingleton = (options: LimiterOptions) => Limiter;

/** The mere presence of any other hook changes how a limiter reports events. */
const DEFAULT_HOOKS: InternalTelemetry = {
  onDecision() {},
  onThreshold() {},
  onWarning: emitWarning,
};

/** Returns the open limiter of this name with the new policies and hooks, or else creates one. */
export function getOrCreateSingleton(
  name: string,
  first: LimiterOptions,
  create: (telemetry: InternalTelemetry) => Limiter,
): Limiter {
  const singletons = sharedByCopies("singletons", () => new Map<string, UpdateSingleton>());
  const known = singletons.get(name);
  if (known !== undefined) return known(first);
  let hooks = first.telemetry;
  const limiter = create(forwardTo(() => hooks));
  const written = new Map(
    Object.entries(first.policies).map(([key, policy]) => [key, JSON.stringify(policy)]),
  );
  const fixed = fixedOptions(first);
  const update: UpdateSingleton = (options) => {
    const store = options.store && unwrapStore(options.store);
    if (store?.isShared) {
      // Closes the connection of the new store, unless a limiter uses it.
      store.remote.attach(undefined);
      void store.remote.detach(undefined);
    }
    const changed = [...new Set([...written.keys(), ...Object.keys(options.policies)])].filter(
      (policy) => JSON.stringify(options.policies[policy]) !== written.get(policy),
    );
    if (changed.length > 0) reportEdit(limiter, name, changed);
    updatePolicies(limiter, options, written);
    hooks = options.telemetry;
    for (const [option, value] of Object.entries(fixedOptions(options))) {
      if (value === fixed[option]) continue;
      const message = `The singleton "${name}" keeps its earlier ${option}. To apply the change, restart the process.`;
      contextOf(limiter).warn({ code: "TIDEGATE_RESTART_NEEDED", message });
    }
    return limiter;
  };
  singletons.set(name, update);
  const { close } = limiter;
  limiter.close = (options) => {
    if (singletons.get(name) === update) singletons.delete(name);
    return close(options);
  };
  return limiter;
}

/** An edit looks just like a second limiter with the same name, which would lift the limits of the first. */
function reportEdit(limiter: Limiter, name: string, changed: readonly string[]): void {
  const policies = changed.map(show).join(", ");
  if (!isDevServer())
    throw invalid({
      path: ["singleton"],
      wrong: `${show(name)} is already the name of a limiter with other policies (${policies})`,
      remedy:
        "give each limiter its own name; to apply edits in a dev server, set NODE_ENV=development",
    });
  const message =
    `The singleton "${name}" has new policies (${policies}). ` +
    "If you did not just edit them, two limiters have this name: give each its own.";
  contextOf(limiter).warn({ code: "TIDEGATE_SINGLETON_REPLACED", message });
}

/**
 * Applies only edits of the code, so a bundle that loads late does not undo setPolicy().
 * @param written the policies of the last call, as JSON.
 */
function updatePolicies(
  limiter: Limiter,
  { policies, defaultPolicy }: LimiterOptions,
  written: Map<string, string>,
): void {
  const { entries, editor } = contextOf(limiter);
  for (const [name, policy] of Object.entries(policies)) {
    const json = JSON.stringify(policy);
    if (json !== written.get(name)) editor.set(name, policy);
    written.set(name, json);
  }
  entries.setDefault(defaultPolicy);
  for (const name of written.keys()) {
    if (Object.hasOwn(policies, name)) continue;
    if (entries.named(name) !== undefined) editor.delete(name);
    written.delete(name);
  }
}

function forwardTo(current: () => InternalTelemetry | undefined): InternalTelemetry {
  const entries = hookNames(current()).map((name) => {
    const forward = (...args: unknown[]) => {
      const hook = current()?.[name] ?? DEFAULT_HOOKS[name];
      return hook && Reflect.apply(hook, current(), args);
    };
    return [name, forward];
  });
  return Object.fromEntries(entries);
}

function hookNames(hooks: InternalTelemetry | undefined) {
  return HOOKS.filter((name) => hooks?.[name] ?? DEFAULT_HOOKS[name]);
}

/** Returns the options that an open limiter cannot change, in a form that compares across copies. */
function fixedOptions(options: LimiterOptions): Record<string, unknown> {
  const { store, coordination, maxBytes, expectedNodes, region, clock, gossip } = options;
  return {
    store: store && identityOf(store),
    coordination,
    maxBytes,
    expectedNodes,
    region,
    clock,
    gossip: gossip !== undefined,
    "set of hooks": hookNames(options.telemetry).join(),
  };
}
