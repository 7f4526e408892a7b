// Reports the decision of a call to the telemetry.
//
// A call may have several requests, and each may have a cost in several units. But the hook `onDecision` gets one key
// and one number. So it gets the key that the decision describes, and `alsoCharged` gets the others.

import type { Decision } from "../../decisions/decision.ts";
import { isReported } from "../../decisions/keeps-waiting.ts";
import type { Cost } from "../../limiter.ts";
import type { WaiterHint } from "../../policy/hints.ts";
import { costOf } from "../../policy/limit-set.ts";
import type { Policy } from "../../policy/policy.ts";
import type { PartList } from "../requests/parts.ts";
import { buildListDecision } from "./list-decision.ts";

/** Returns the decision of a call whose stores have answered. Reports it, unless a waiting job will ask again. */
export function reportDecision(list: PartList, waiter?: WaiterHint): Decision {
  const decision = buildListDecision(list);

  const { decided, telemetry } = list.context;
  const hasListener = decided !== undefined || telemetry?.alsoCharged !== undefined;
  if (hasListener && isReported(decision, waiter)) report(list, decision);
  return decision;
}

function report({ context, requests }: PartList, decision: Decision): void {
  const { decided, telemetry } = context;
  let describedCost = 0;
  let describedCostByUnit: Cost | undefined;

  for (const { entry, key, request, target } of requests) {
    const { cost = 1 } = request;
    const isByUnit = typeof cost === "object";
    const units = isByUnit
      ? costOf(chooseReportedUnit(target.limits.policies, decision), cost)
      : cost;

    if (entry.name === decision.policy && key === decision.key) {
      describedCost += units;
      if (isByUnit) describedCostByUnit = cost;
    } else if (decision.allowed) {
      telemetry?.alsoCharged?.(entry.name, key, units);
    }
  }
  decided?.(decision, describedCost, describedCostByUnit);
}

/**
 * A cost by unit is reported as one number. A denial uses the unit that was lacking. Allowed requests all use the first
 * named unit, so that their costs can be added up.
 * @param policies the limits of a request, by unit.
 */
function chooseReportedUnit(policies: readonly Policy[], { allowed, limitName }: Decision): Policy {
  if (!allowed) {
    for (const policy of policies) {
      if (policy.limitNames.includes(limitName)) return policy;
    }
  }
  return policies.find(hasNamedUnit) ?? policies[0]!;
}

function hasNamedUnit({ unit }: Policy): boolean {
  return unit !== undefined;
}
