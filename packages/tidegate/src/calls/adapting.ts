// The part of reserve and settle that only adaptive limits need: it passes the answer of the backend on to them.

import { OUTCOMES } from "../algorithms/adaptive/outcomes.ts";
import type { Held, SettleOptions, Used } from "../limiter.ts";
import { MAX_RECORD_MS } from "../policy/policy.ts";
import { requestError, validateCallOptions } from "../policy/request.ts";
import { withoutUnit } from "../ports/parts.ts";
import type { HeldCommand } from "../ports/store.ts";
import type { PartList } from "./parts.ts";

/** Throws if the options of `settle` are invalid. */
export function validateSettleOptions(options: SettleOptions | undefined): void {
  if (options === undefined) return;
  validateCallOptions("settle", options);
  const { outcome = "success", latencyMs = 0 } = options;
  if (!OUTCOMES.includes(outcome))
    throw requestError("outcome", '"success", "overload" or "other"', outcome);
  if (!Number.isFinite(latencyMs) || latencyMs < 0)
    throw requestError("latencyMs", "a number of milliseconds, 0 or more", latencyMs);
}

/**
 * Creates the `answer` of a settlement, and a function to call after its first attempt, which reports a permit that
 * this node does not hold.
 */
export function createAnswer(
  { parts, context: { warn, telemetry } }: PartList,
  { ttlMs }: Pick<Held, "ttlMs">,
  { used, outcome, latencyMs }: SettleOptions & { readonly used: Used },
): { answer: HeldCommand["answer"]; check(): void } {
  const part = parts.find(({ policy, cost }) => policy.isAdaptive && !policy.shadow && cost > 0);
  let isMissing = part !== undefined && ttlMs !== 0;
  return {
    answer: {
      outcome: outcome ?? (used === 0 ? "other" : "success"),
      latencyUs: latencyMs && 1_000 * Math.min(latencyMs, MAX_RECORD_MS),
      report({ policy, key }, adaptation) {
        const name = withoutUnit(policy.name);
        isMissing = false;
        telemetry?.adapted?.(name, key, adaptation);
        if (adaptation.isStarved) {
          const message =
            `This node is denying almost all normal-priority requests for policy ${name}, because the backend ` +
            `stays slower than ${Math.ceil(adaptation.targetMs)} ms. Unless other traffic is overloading the ` +
            "backend, raise the target.";
          warn({ code: "TIDEGATE_STARVED", message }, name);
        }
        if (adaptation.unloadedMs === undefined) return;
        const ms = Math.ceil(adaptation.unloadedMs);
        const message =
          `The backend of policy ${name} takes ${ms} ms with almost no requests from this node, more than the ` +
          `target of its adaptive limit. For now the limit aims for ${2 * ms} ms. If no other traffic overloads ` +
          `the backend, set target to about "${3 * ms}ms".`;
        warn({ code: "TIDEGATE_TARGET_TOO_LOW", message }, name);
      },
    },
    check() {
      if (!isMissing) return;
      isMissing = false;
      const message =
        `A settlement for policy ${withoutUnit(part!.policy.name)} found no permit for its adaptive limit on this ` +
        "node: the permit expired, was already settled, or came from another node. Send reserve, extend and " +
        "settle to the same node, not through a load balancer.";
      warn({ code: "TIDEGATE_PERMIT_NOT_HERE", message }, part!.policy.name);
    },
  };
}
