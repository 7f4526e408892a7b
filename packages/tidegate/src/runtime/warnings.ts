// Process warnings of Node. They go to standard error, and can be handled by the application, traced (--trace-warnings)
// and silenced (--disable-warning=CODE). They report misuse that still works, and an unavailable store.

import { IS_NODE } from "../platform/node-module.ts";
import type { SteadyClock } from "../ports/clock.ts";
import type { InternalTelemetry, Warning } from "../ports/telemetry.ts";

export type { Warning };

/** Shortest time between two reports of an unavailable store, for a store that fails again and again. */
const QUIET_US = 10_000_000;
/** Far longer than the time between two probes. */
const GONE_US = 60_000_000;

const OVERLOADED: Warning = {
  code: "TIDEGATE_OVERLOADED",
  message:
    'Calls are arriving faster than they can be decided, so some are denied with the source "overload", starting ' +
    "with the busiest keys. Make fewer calls at once. With a database, the cause may also " +
    'be a locked row: if many processes share a key, use Redis, or the coordination "hybrid" if the limit ' +
    "can take credit.",
};

const MESSAGES = {
  back: "The shared store is available again: limits are enforced.",
  unavailable(node: string, reason: string | undefined): string {
    const store = node === "" ? "the shared store" : `node ${node} of the shared store`;
    // Redis rejects a wrong password at once.
    const advice = reason?.startsWith("no answer within the timeout")
      ? "Check that the store is running, and that it is neither too busy nor too far away for the policy's timeout."
      : "Check that the store is running and that its URL, password and permissions are correct.";
    return (
      `Limits are not enforced as configured: ${store} is unavailable (${reason}). Until it is back, each policy ` +
      `follows its onStoreFailure setting; on Redis, the default allows all requests. ${advice}`
    );
  },
};

export type OutageMessages = typeof MESSAGES;

/** The same for a client of the service. */
export const SERVICE_MESSAGES = {
  back: "The Tidegate service is available again.",
  unavailable: (node: string, reason: string | undefined) =>
    `The Tidegate service at ${node} is unavailable (${reason}). Unless another endpoint answers, limits are not ` +
    "enforced as configured: the fallback applies, and by default allows all requests. If the token was never " +
    "accepted, every call fails instead. Check that the service is running, and check the client's url, token and " +
    "timeout.",
};

export function memoryFull(policy: string): Warning {
  const message =
    `Memory is full of rate-limited keys, so new keys of policy ${policy} share counts, and some are denied too ` +
    "early. Raise maxBytes, or check that the key does not change with each request.";
  return { code: "TIDEGATE_MEMORY_FULL", message };
}

/** Emits a process warning of type "TidegateWarning". Outside Node, writes it to the console. */
export function emitWarning({ code, message }: Warning): void {
  const node = IS_NODE ? globalThis.process : undefined;
  if (node !== undefined) node.emitWarning(message, { type: "TidegateWarning", code });
  else console.warn(`[${code}] TidegateWarning: ${message}`);
}

/** Writes an error to the console, if the application has no handler for it. */
export function logError(error: unknown): void {
  console.warn(error);
}

/** Completes the result of guardTelemetry(): outages and overload become warnings, unless they have a hook. */
export function withWarnings(
  hooks: InternalTelemetry,
  clock: SteadyClock,
  messages = MESSAGES,
): InternalTelemetry {
  return { ...createWarningTelemetry(clock, hooks.onWarning, messages), ...hooks };
}

/** Creates hooks that warn about overload, when the store becomes unavailable, and when it is back. */
export function createWarningTelemetry(
  clock: SteadyClock,
  warn = emitWarning,
  messages = MESSAGES,
): InternalTelemetry {
  /** Circuits that are not closed, by node and timeout: when each last opened. */
  const open = new Map<string, number>();
  let isReported = false;
  let quietUntil = Number.NEGATIVE_INFINITY;
  let shedQuietUntil = Number.NEGATIVE_INFINITY;
  return {
    onWarning: warn,
    shed() {
      if (clock.steady() < shedQuietUntil) return;
      shedQuietUntil = clock.steady() + QUIET_US;
      warn(OVERLOADED);
    },
    onCircuitChange({ node, timeoutMs, state, reason, roundTripMs }) {
      const circuit = `${timeoutMs} ${node}`;
      // Limiters share these hooks, and the circuit of a closed limiter never reports again.
      for (const [name, at] of open) if (clock.steady() - at > GONE_US) open.delete(name);
      if (state === "closed") {
        open.delete(circuit);
        if (open.size > 0 || !isReported) return;
        isReported = false;
        warn({ code: "TIDEGATE_STORE_BACK", message: messages.back });
      } else if (state === "open") {
        isReported &&= open.size > 0;
        open.set(circuit, clock.steady());
        // A store that is only slow has a warning of its own.
        if (roundTripMs !== undefined) return;
        // The circuit opens again after each failed probe, so one of these reports an outage from the quiet time.
        if (isReported || clock.steady() < quietUntil) return;
        isReported = true;
        quietUntil = clock.steady() + QUIET_US;
        warn({ code: "TIDEGATE_STORE_UNAVAILABLE", message: messages.unavailable(node, reason) });
      }
    },
  };
}
