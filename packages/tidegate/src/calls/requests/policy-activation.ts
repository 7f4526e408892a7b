// Keeps the stores and the telemetry up to date when a policy is set, replaced or deleted.

import { limitSetsOf } from "../../policy/plans.ts";
import type { InternalTelemetry } from "../../ports/telemetry.ts";
import type { PolicyEntry } from "./policy-entry.ts";
import type { TargetFinder } from "./target.ts";

/** Informs the rest of the limiter when a policy begins or ceases to decide requests. */
export interface Activation {
  activate(entry: PolicyEntry, replaced: PolicyEntry | undefined): void;
  retire(entry: PolicyEntry): void;
}

/** For policies that are only tried out, and decide no request. */
export const NO_ACTIVATION: Activation = { activate() {}, retire() {} };

export function createActivation(targets: TargetFinder, telemetry?: InternalTelemetry): Activation {
  return {
    activate({ name, limits, plans, store }, replaced) {
      for (const set of limitSetsOf(limits, plans)) targets.warnOfUnevenSplit(set);

      if (replaced?.store !== store) replaced?.store.forget?.(name);
      for (const policy of limits.policies) store.use?.(policy);
      telemetry?.policySet?.(name);
    },
    retire({ name, store }) {
      store.forget?.(name);
    },
  };
}
