// Guards the hooks through which an application hears of events, such as onDecision. If a hook throws or rejects, that
// must neither fail a request nor end the process, so it becomes a warning.

import { asRecord } from "../platform/untyped.ts";
import { HOOKS, type InternalTelemetry, PUBLIC_HOOKS, type Warning } from "../ports/telemetry.ts";
import { emitWarning } from "./warnings.ts";

/** Shortest time between two warnings about a hook, which may fail for every request. */
const QUIET_MS = 1_000;

const guardedByHooks = new WeakMap<InternalTelemetry, InternalTelemetry>();

/**
 * Binds all hooks of a telemetry, and guards those that an application can set. The same telemetry always gets the same
 * result, so that a store can see that two limiters share it, and reports each event only once.
 */
export function guardTelemetry(hooks: InternalTelemetry): InternalTelemetry {
  const known = guardedByHooks.get(hooks);
  if (known !== undefined) return known;

  const warn = hooks.onWarning && guardOnWarning(hooks.onWarning.bind(hooks));
  const guarded: Record<string, unknown> = {};
  for (const name of HOOKS) {
    const hook: ((...args: never[]) => void) | undefined = hooks[name];
    if (!hook) continue;

    if (name === "onWarning") {
      guarded[name] = warn;
    } else if (PUBLIC_HOOKS.includes(name)) {
      guarded[name] = guardHook(name, hook.bind(hooks), warn);
    } else {
      guarded[name] = hook.bind(hooks);
    }
  }

  guardedByHooks.set(hooks, guarded);
  return guarded;
}

/** Returns a hook that neither throws nor rejects. Its failures become warnings. */
export function guardHook<Arguments extends unknown[]>(
  name: string,
  hook: (...args: Arguments) => unknown,
  warn: (warning: Warning) => void = emitWarning,
): (...args: Arguments) => void {
  let warnedAtMs = Number.NEGATIVE_INFINITY;
  const report = (error: unknown) => {
    if (Math.abs(Date.now() - warnedAtMs) < QUIET_MS) return;
    warnedAtMs = Date.now();

    const message = `The hook ${name} failed, and will not be retried for this event: ${describe(error)}`;
    warn({ code: "TIDEGATE_HOOK_FAILED", message });
  };

  return (...args) => {
    try {
      const result = hook(...args);
      const mayBePromise = typeof result === "object";
      if (mayBePromise) Promise.resolve(result).catch(report);
    } catch (error) {
      report(error);
    }
  };
}

/**
 * Like guardHook(), for the hook that would itself receive the failure. If it fails, both the warning and the failure
 * become process warnings. Each call gets a new guard, without the pause of QUIET_MS, so that no warning is lost.
 */
export function guardOnWarning(
  onWarning: (warning: Warning) => unknown,
): (warning: Warning) => void {
  return (warning) => {
    const emitBoth = (failure: Warning) => {
      emitWarning(warning);
      emitWarning(failure);
    };
    guardHook("onWarning", onWarning, emitBoth)(warning);
  };
}

/** A hook may throw any value, even one that cannot be converted to a string. */
function describe(error: unknown): string {
  try {
    return String(asRecord(error).stack ?? error);
  } catch {
    return "it threw a value without a message";
  }
}
