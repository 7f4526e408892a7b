// Lets limiters use a store that nodes share: each call ends within its timeout, and nodes can lease units.

import { invalid } from "../options/problem.ts";
import type { StoreContext, StoreProtocol } from "../ports/store.ts";
import type { InternalTelemetry } from "../ports/telemetry.ts";
import { createSystemId } from "../runtime/system.ts";
import { type OutageMessages, withWarnings } from "../runtime/warnings.ts";
import { InMemory } from "../stores/memory/memory-store.ts";
import { GuardedStore } from "./central/guarded-store.ts";
import { LeasingStore } from "./hybrid/leasing-store.ts";

/**
 * Adds `open` to a store that nodes share. Returns the same object.
 * @param current returns the store for a new limiter, if that may be a replacement.
 */
export function shareStore<T extends StoreProtocol>(
  store: T,
  current = (): StoreProtocol => store,
): T & Required<Pick<StoreProtocol, "open">> {
  return Object.assign(store, {
    open: (context: StoreContext) => openStore(current(), context),
    telemetryOf: createTelemetryOf(),
  });
}

/** Limiters with the same hooks get the same telemetry, so that the hooks receive each event of the store once. */
export function createTelemetryOf(
  messages?: OutageMessages,
): Required<StoreProtocol>["telemetryOf"] {
  const known = new WeakMap<InternalTelemetry, InternalTelemetry>();
  return (hooks = {}, clock) => {
    if (!known.has(hooks)) known.set(hooks, withWarnings(hooks, clock, messages));
    return known.get(hooks)!;
  };
}

function openStore(
  store: StoreProtocol,
  context: StoreContext,
): ReturnType<Required<StoreProtocol>["open"]> {
  const memory = new InMemory(context);
  // A Worker has no random numbers while it loads, and a serverless node never announces its id.
  const id = store.isServerless ? "" : createSystemId();
  const guarded = new GuardedStore({ ...context, store, memory, id });
  return (coordination) => {
    if (coordination === "central") return guarded;
    if (store.isServerless && store.nextLeaseHolder === undefined) {
      const wrong =
        '"hybrid" needs timers between requests, so it works neither with Upstash nor in a Worker';
      throw invalid({ path: ["coordination"], wrong, remedy: 'set it to "central"' });
    }
    const holder = store.nextLeaseHolder?.() ?? createSystemId();
    return new LeasingStore({ ...context, store: guarded, id: holder });
  };
}
