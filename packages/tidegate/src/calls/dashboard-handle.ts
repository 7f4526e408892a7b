// The part of a limiter that tidegate-dashboard-agent uses. That package may have loaded another copy of the library,
// so it finds this under a registered symbol, and compiles policies with the limiter's own code.

import type { Limiter } from "../limiter.ts";
import { sharedSymbol } from "../platform/shared-by-copies.ts";
import type { compilePolicy } from "../policy/compile-policy.ts";
import type { StoreLink } from "../ports/shared-store.ts";
import type { CircuitChange, InternalTelemetry } from "../ports/telemetry.ts";
import type { CallContext } from "./call-context.ts";

export const DASHBOARD_HANDLE = sharedSymbol("dashboardHandle");

export interface DashboardHandle {
  readonly context: CallContext;
  readonly compilePolicy: typeof compilePolicy;
  readonly link: StoreLink | undefined;
  readonly region: string | undefined;
  readonly gossip: object | undefined;
  readonly events: StoreEvents;
  /** Set once the limiter has joined. */
  node?: {
    readonly ready: Promise<void>;
    /** Redis' clock less that of this process. Blocks and overrides end by the former. */
    readonly clock: { readonly offsetMs: number };
    close(): Promise<void>;
  };
}

export function dashboardHandleOf(limiter: Limiter): DashboardHandle | undefined {
  return Object(limiter)[DASHBOARD_HANDLE];
}

/** Passes on events of the stores, which take their hooks before a limiter can join. */
export class StoreEvents {
  listener:
    | {
        onCircuitChange(change: CircuitChange): void;
        shed(): void;
      }
    | undefined;

  addTo(hooks: InternalTelemetry | undefined): InternalTelemetry {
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
