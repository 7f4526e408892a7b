// The internals of a limiter that tidegate-dashboard-agent needs to show it on the dashboard, and to apply the changes
// that are made there.
//
// That package may have loaded another copy of the library. So it finds the handle under a symbol that all copies
// share, and compiles policies with the limiter's own code.

import type { Limiter } from "../limiter.ts";
import { setNewest } from "../platform/collections.ts";
import { sharedByCopies, sharedSymbol } from "../platform/shared-by-copies.ts";
import { asRecord } from "../platform/untyped.ts";
import type { compilePolicy } from "../policy/compile-policy.ts";
import type { StoreLink } from "../ports/shared-store.ts";
import type { CircuitChange, InternalTelemetry } from "../ports/telemetry.ts";
import type { CallContext } from "./call-context.ts";

export const DASHBOARD_HANDLE = sharedSymbol("dashboardHandle");

/** An application may call limitRequests() for each request by mistake, and never close those limiters. */
const MAX_SHORT_FORMS = 100;

export interface DashboardHandle {
  readonly context: CallContext;
  readonly compilePolicy: typeof compilePolicy;
  /** Connects to the limiter's Redis. Undefined for any other store, and for a serverless one. */
  readonly link: StoreLink | undefined;
  /** The limiter's option `region`. */
  readonly region: string | undefined;
  /** The limiter's option `gossip`. It is opaque here: the agent only needs to know whether the limiter has peers. */
  readonly gossip: object | undefined;
  readonly events: StoreEvents;
  /** The agent sets this when the limiter joins. */
  node?: DashboardNode;
}

/** The limiter's membership in a dashboard. */
interface DashboardNode {
  /** Resolves once the dashboard's changes are in force, or the first attempt to read them has been given up. */
  readonly ready: Promise<void>;
  /** Redis' clock minus that of this process. Blocks and overrides end by Redis' clock. */
  readonly clock: { readonly offsetMs: number };
  close(): Promise<void>;
}

interface StoreListener {
  onCircuitChange(change: CircuitChange): void;
  /** A call was dropped, because the store is overloaded. */
  shed(): void;
}

/** Returns undefined for anything but a limiter from createLimiter() of a compatible version. */
export function dashboardHandleOf(limiter: Limiter): DashboardHandle | undefined {
  return asRecord(limiter)[DASHBOARD_HANDLE] as DashboardHandle | undefined;
}

/**
 * Returns the open limiters on Redis that limitRequests() has created in this process, each with its policy.
 * Their application has never called createLimiter() for them, and easily forgets to join them. The agent reports that.
 */
export function shortFormLimiters(): Map<DashboardHandle, string> {
  return sharedByCopies("shortForms", () => new Map<DashboardHandle, string>());
}

export function registerShortForm(limiter: Limiter, policy: string): void {
  const handle = dashboardHandleOf(limiter);
  if (handle?.link !== undefined) setNewest(shortFormLimiters(), handle, policy, MAX_SHORT_FORMS);
}

/** Stores get their hooks when the limiter is created, before it can join. This lets the agent listen later. */
export class StoreEvents {
  listener: StoreListener | undefined;

  /** Returns a copy of `hooks` that also tells the listener, if there is one, of circuit changes and dropped calls. */
  wrapHooks(hooks: InternalTelemetry | undefined): InternalTelemetry {
    return {
      ...hooks,
      onCircuitChange: (change) => {
        hooks?.onCircuitChange?.(change);
        this.listener?.onCircuitChange(change);
      },
      shed: () => {
        hooks?.shed?.();
        this.listener?.shed();
      },
    };
  }
}
