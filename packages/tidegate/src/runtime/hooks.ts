// Calls the hooks of an application that only report an event. Their errors fail no request, and end no process.

import { HOOKS, type InternalTelemetry, PUBLIC_HOOKS, type Warning } from "../ports/telemetry.ts";
import { emitWarning } from "./warnings.ts";

/** Shortest time between two warnings about a hook, which may fail for every request. */
const QUIET_MS = 1_000;

/** Returns a hook that neither throws nor rejects. Its failures become warnings. */
export function guardHook<Arguments extends unknown[]>(
  name: string,
  hook: (...args: Arguments) => unknown,
  warn: (warning: Warning) => void = emitWarning,
): (...args: Arguments) => void {
  let warnedAt = Number.NEGATIVE_INFINITY;
  const report = (error: unknown) => {
    if (Math.abs(Date.now() - warnedAt) < QUIET_MS) return;
    warnedAt = Date.now();
    const message = `The hook ${name} failed, and will not be retried for this event: ${describe(error)}`;
    warn({ code: "TIDEGATE_HOOK_FAILED", message });
  };
  return (...args) => {
    try {
      const result = hook(...args);
      if (typeof result === "object") Promise.resolve(result).catch(report);
    } catch (error) {
      report(error);
    }
  };
}

/** Like guardHook(). A warning that the hook fails to take becomes a process warning. */
export function guardOnWarning(
  onWarning: (warning: Warning) => unknown,
): (warning: Warning) => void {
  return (warning) => {
    const passOn = (failure: Warning) => {
      emitWarning(warning);
      emitWarning(failure);
    };
    guardHook("onWarning", onWarning, passOn)(warning);
  };
}

const guarded = new WeakMap<InternalTelemetry, InternalTelemetry>();

/** Guards and binds all hooks. The same hooks get the same result, by which a store reports each event to them once. */
export function guardTelemetry(hooks: InternalTelemetry): InternalTelemetry {
  const known = guarded.get(hooks);
  if (known !== undefined) return known;
  const warn = hooks.onWarning && guardOnWarning(hooks.onWarning.bind(hooks));
  const entries = HOOKS.filter((name) => hooks[name]).map((name) => {
    const hook: (...args: never[]) => void = hooks[name]!.bind(hooks);
    if (name === "onWarning") return [name, warn];
    return [name, PUBLIC_HOOKS.includes(name) ? guardHook(name, hook, warn) : hook];
  });
  guarded.set(hooks, Object.fromEntries(entries));
  return guarded.get(hooks)!;
}

function describe(error: unknown): string {
  try {
    return String(Object(error).stack ?? error);
  } catch {
    return "it threw a value without a message";
  }
}
