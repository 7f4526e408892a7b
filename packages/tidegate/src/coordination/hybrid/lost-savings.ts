// Warns if "hybrid" saves the store little or nothing, and says why: once for the limits of a policy, and once
// for its calls.

import { startsOnRequest } from "../../algorithms/fixed-window/arithmetic.ts";
import { needsEveryUnit, type Policy } from "../../policy/policy.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { InternalTelemetry } from "../../ports/telemetry.ts";
import { type CreditTerms, USEFUL_CREDIT } from "./credit-terms.ts";

export class LostSavings {
  readonly #telemetry: InternalTelemetry | undefined;
  readonly #reported = { limits: new Set<string>(), calls: new Set<string>() };

  constructor(telemetry: InternalTelemetry | undefined) {
    this.#telemetry = telemetry;
  }

  /** Reports limits without credit, or with one unit of it: no payment can then combine two requests. */
  inspect(policy: Policy, terms: CreditTerms): void {
    const isEnough = terms.maxCredit >= 2 || policy.minCredit > 0 || policy.maxCost === 0;
    if (policy.takesCredit && isEnough) return;
    this.#report(policy, "limits", () => explain(policy, terms));
  }

  /** Reports a take that the store must record. */
  reportRecord(policy: Policy): void {
    const reason =
      "nothing on reservations and on checks with an id, because the store must record them. With refundWhen, " +
      "every request is a reservation.";
    if (policy.takesCredit) this.#report(policy, "calls", () => reason);
  }

  #report(policy: Policy, cause: "limits" | "calls", reason: () => string): void {
    const name = withoutUnit(policy.name);
    if (this.#reported[cause].has(name)) return;
    this.#reported[cause].add(name);
    const message =
      `Policy ${name} is "hybrid", but saves ${reason()} ` +
      'If that applies to most of its requests, use coordination "central".';
    this.#telemetry?.onWarning?.({ code: "TIDEGATE_NO_SAVING", message });
  }
}

/** The limits may be those of one plan or override, so the reason names them. */
function explain(policy: Policy, { maxCredit, nodes }: CreditTerms): string {
  const { limits, thresholds, maxOvershoot, maxCost } = policy;
  if (thresholds !== undefined)
    return "nothing under a limit with thresholds, which need every unit.";
  const exact = limits.find(needsEveryUnit);
  if (exact !== undefined) {
    const kind = exact.soft ? "soft" : startsOnRequest(exact) ? "first-request" : exact.algorithm;
    const hint =
      kind === "sliding-log"
        ? " A sliding window of up to 20 is a log, unless you set minCredit."
        : "";
    return `nothing under a ${kind} limit of ${exact.limit}, which needs every unit.${hint}`;
  }
  const [saving, units] = maxCredit === 0 ? ["nothing", "one unit"] : ["little", "two units"];
  return (
    `${saving} under a limit of ${maxCost}: a node's credit is maxOvershoot × limit ÷ nodes, and ${maxOvershoot} × ` +
    `${maxCost} ÷ ${nodes} is less than ${units}. Set minCredit to ${USEFUL_CREDIT} if each node may add that many.`
  );
}
