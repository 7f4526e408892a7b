// Connects a node to the limiter of an application. The limiter exists before it joins the dashboard, so the node puts
// its hooks into the limiter's context afterwards. The application's hooks are still called.

import type { Warning } from "tidegate";
import type { DashboardHandle } from "tidegate/internal";
import type { LivePolicies, ServiceTelemetry } from "tidegate-control";
import type { Logger } from "tidegate-control/base";
import { CodePolicies } from "./code-policies.ts";

/** From now on, the code's edits of policies go through the result, and the limiter's events reach `telemetry`. */
export function attachToLimiter(
  handle: DashboardHandle,
  policies: LivePolicies,
  telemetry: ServiceTelemetry,
): CodePolicies {
  const code = new CodePolicies(handle.context.entries, policies);
  handle.context.editor = code;
  countTraffic(handle, telemetry);
  return code;
}

/** An application has no log of ours, so problems become warnings of its limiter, and so does the end of an outage. */
export function createWarningLogger(onWarning: (warning: Warning) => void): Logger {
  const warn = ({ reason }: { reason?: unknown }, message: string) =>
    onWarning({
      code: "TIDEGATE_DASHBOARD",
      message: `Dashboard: ${message}${reason ? ` (${reason})` : ""}.`,
    });
  const info = (fields: { topic?: string }) => {
    if (fields.topic === "sync") warn({}, "Redis is reachable, and all changes are applied");
  };
  return { debug() {}, info, warn, error: warn };
}

/** Adds the node's counters to the hooks of the application. */
function countTraffic({ context, events }: DashboardHandle, counts: ServiceTelemetry): void {
  const { decided, telemetry: hooks } = context;
  context.decided = (decision, cost, byUnit) => {
    decided?.(decision, cost, byUnit);
    counts.onDecision(decision, cost, byUnit);
  };
  context.telemetry = {
    ...hooks,
    alsoCharged(policy, key, cost) {
      hooks?.alsoCharged?.(policy, key, cost);
      counts.alsoCharged(policy, key, cost);
    },
  };
  events.listener = counts;
}
