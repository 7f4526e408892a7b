// Process warnings of Node. They go to standard error, and can be handled by the application, traced (--trace-warnings)
// and silenced (--disable-warning=CODE). They report misuse that still works, and an unavailable store.

import { IS_NODE } from "../platform/node-module.ts";
import type { SteadyClock } from "../ports/clock.ts";
import type { CircuitChange, InternalTelemetry, Warning } from "../ports/telemetry.ts";

export type { Warning };

/** Shortest time between two warnings of the same kind, because an outage or overload may come again and again. */
const QUIET_US = 10_000_000;
/** An open circuit reports each failed probe. One that is silent for this long belongs to a closed limiter. */
const ABANDONED_US = 60_000_000;

const OVERLOADED: Warning = {
  code: "TIDEGATE_OVERLOADED",
  message:
    'Calls are arriving faster than they can be decided, so some are denied with the source "overload", starting ' +
    "with the busiest keys. Make fewer calls at once. With a database, the cause may also be a locked row: if " +
    "many processes share a key, use Redis.",
};

/** The effect of an outage, for the warning of each store. */
export const UNTIL_BACK =
  "Until it is back, onStoreFailure decides: by default, each process counts the whole limit in its memory " +
  "(drop-in stores have defaults of their own).";

const STORE_MESSAGES = {
  back: "The shared store is available again: limits are enforced.",
  unavailable(node: string, reason: string | undefined): string {
    const store = node === "" ? "the shared store" : `node ${node} of the shared store`;
    // After a timeout, the password is not the cause, because Redis rejects a wrong one at once.
    const advice = reason?.startsWith("no answer within the timeout")
      ? "Check that the store is running, and that it is neither too busy nor too far away for the timeout."
      : "Check that the store is running and that its URL, password and permissions are correct.";
    return `Limits are not enforced as configured: ${store} is unavailable (${reason}). ${UNTIL_BACK} ${advice}`;
  },
};

export type OutageMessages = typeof STORE_MESSAGES;

/** For a client of the Tidegate service, whose "store" is that service. */
export const SERVICE_MESSAGES = {
  back: "The Tidegate service is available again.",
  unavailable: (node: string, reason: string | undefined) =>
    `The Tidegate service at ${node} is unavailable (${reason}). Unless another endpoint answers, limits are not ` +
    "enforced as configured: by default, each client counts alone, or allows all requests if it has no policies " +
    "yet. If the token was never accepted, every call fails instead. Check that the service is running, and check " +
    "the client's url, token and timeout.",
};

export function memoryFull(policy: string): Warning {
  const message =
    `Memory is full of rate-limited keys, so new keys of policy ${policy} share counts, and some are denied too ` +
    "early. Raise maxBytes, or check that the key does not change with each request.";
  return { code: "TIDEGATE_MEMORY_FULL", message };
}

export const RECORDS_FULL: Warning = {
  code: "TIDEGATE_MEMORY_FULL",
  message:
    "Memory is full of request ids and open reservations, so some are dropped early: a retry is charged again, or " +
    "an estimate stays charged. Raise maxBytes (maxMemory in the service), or shorten idTtl.",
};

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

/** Completes the hooks of a limiter: outages and overload become warnings, unless they have a hook of their own. */
export function withWarnings(
  hooks: InternalTelemetry,
  clock: SteadyClock,
  messages = STORE_MESSAGES,
): InternalTelemetry {
  return { ...createWarningTelemetry(clock, hooks.onWarning, messages), ...hooks };
}

/** Creates hooks that warn about overload, when the store becomes unavailable, and when it is back. */
export function createWarningTelemetry(
  clock: SteadyClock,
  warn = emitWarning,
  messages = STORE_MESSAGES,
): InternalTelemetry {
  const outages = new OutageReporter(clock, warn, messages);
  let overloadQuietUntilUs = Number.NEGATIVE_INFINITY;

  return {
    onWarning: warn,
    onCircuitChange: (change) => outages.onCircuitChange(change),
    shed() {
      if (clock.steady() < overloadQuietUntilUs) return;
      overloadQuietUntilUs = clock.steady() + QUIET_US;
      warn(OVERLOADED);
    },
  };
}

/**
 * A store has a circuit breaker for each server and timeout. A circuit is open while its server is unavailable, and
 * opens anew after every failed probe. This class turns all those changes into two warnings: one when the outage
 * begins, and one when the last circuit has closed.
 */
class OutageReporter {
  readonly #clock: SteadyClock;
  readonly #warn: (warning: Warning) => void;
  readonly #messages: OutageMessages;
  /** For each circuit that is not closed: when it last opened. */
  readonly #openedAtUs = new Map<string, number>();
  /** Whether the present outage has had its warning. */
  #isReported = false;
  #quietUntilUs = Number.NEGATIVE_INFINITY;

  constructor(clock: SteadyClock, warn: (warning: Warning) => void, messages: OutageMessages) {
    this.#clock = clock;
    this.#warn = warn;
    this.#messages = messages;
  }

  onCircuitChange(change: CircuitChange): void {
    this.#forgetAbandoned();

    const circuit = `${change.timeoutMs} ${change.node}`;
    if (change.state === "open") this.#onOpen(circuit, change);
    if (change.state === "closed") this.#onClose(circuit);
  }

  #onOpen(circuit: string, { node, reason, roundTripMs }: CircuitChange): void {
    const isNewOutage = this.#openedAtUs.size === 0;
    if (isNewOutage) this.#isReported = false;
    this.#openedAtUs.set(circuit, this.#clock.steady());

    // A change has a round trip only if the store is slow but answers. That has a warning of its own.
    const isOnlySlow = roundTripMs !== undefined;
    if (isOnlySlow) return;
    // An outage that begins in the quiet time is not lost: the next failed probe after that time reports it.
    if (this.#isReported || this.#clock.steady() < this.#quietUntilUs) return;

    this.#isReported = true;
    this.#quietUntilUs = this.#clock.steady() + QUIET_US;
    const message = this.#messages.unavailable(node, reason);
    this.#warn({ code: "TIDEGATE_STORE_UNAVAILABLE", message });
  }

  #onClose(circuit: string): void {
    this.#openedAtUs.delete(circuit);
    if (this.#openedAtUs.size > 0 || !this.#isReported) return;

    this.#isReported = false;
    this.#warn({ code: "TIDEGATE_STORE_BACK", message: this.#messages.back });
  }

  /** Limiters may share these hooks, and a limiter that closes during an outage never reports its end. */
  #forgetAbandoned(): void {
    for (const [circuit, openedAtUs] of this.#openedAtUs) {
      if (this.#clock.steady() - openedAtUs > ABANDONED_US) this.#openedAtUs.delete(circuit);
    }
  }
}
