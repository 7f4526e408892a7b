// Warns if "hybrid" saves the store little or nothing: once for each policy and cause.

import type { Policy } from "../../policy/policy.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { TakeCommand } from "../../ports/store.ts";
import type { InternalTelemetry } from "../../ports/telemetry.ts";
import { type CreditTerms, USEFUL_CREDIT } from "./credit-terms.ts";

export class LostSavings {
  readonly #telemetry: InternalTelemetry | undefined;
  /** By cause: the names of the reported policies. */
  readonly #reported = { credit: new Set(), limits: new Set(), record: new Set() };

  constructor(telemetry: InternalTelemetry | undefined) {
    this.#telemetry = telemetry;
  }

  /** Reports a credit of one unit or none. No payment can then combine two requests. */
  reportCredit(policy: Policy, { maxCredit, nodes }: CreditTerms): void {
    const name = addName(this.#reported.credit, policy);
    if (name === undefined) return;
    const { maxOvershoot, maxCost } = policy;
    const [effect, units] = maxCredit === 0 ? ["no", "one unit"] : ["little", "two units"];
    const message =
      `The maxOvershoot of policy ${name} has ${effect} effect on its limit of ${maxCost}: a node's credit is ` +
      `maxOvershoot × limit ÷ nodes, and ${maxOvershoot} × ${maxCost} ÷ ${nodes} is less than ${units}. Set ` +
      `minCredit to ${USEFUL_CREDIT} if you accept a larger burst, or leave maxOvershoot out.`;
    this.#telemetry?.onWarning?.({ code: "TIDEGATE_NO_CREDIT", message });
  }

  /** Reports limits that a node cannot decide in memory. */
  reportLimits(policy: Policy): void {
    const name = addName(this.#reported.limits, policy);
    if (name === undefined) return;
    const limits = policy.limits.map(({ algorithm, limit }) => `${algorithm} of ${limit}`);
    const hasLog = policy.limits.some(({ algorithm }) => algorithm === "sliding-log");
    const message =
      `Policy ${name} is "hybrid", but every request needs a call to the store, because these limits cannot be ` +
      `leased: ${limits.join(", ")}. ` +
      (hasLog ? "A sliding window of up to 20 is counted as a log. " : "") +
      'Use token buckets, or coordination "central".';
    this.#telemetry?.onWarning?.({ code: "TIDEGATE_NO_SAVING", message });
  }

  /** Reports a take that only the store can decide. */
  inspect({ parts, record }: TakeCommand): void {
    for (const { policy } of parts)
      if (!policy.leasable) this.reportLimits(policy);
      else if (record) this.#reportRecord(policy);
  }

  #reportRecord(policy: Policy): void {
    const name = addName(this.#reported.record, policy);
    if (name === undefined) return;
    const message =
      `Policy ${name} is "hybrid", but each reservation and each check with an id still needs a call to the store. ` +
      "With refundWhen, every request is a reservation. " +
      'Use plain checks for most requests, or coordination "central".';
    this.#telemetry?.onWarning?.({ code: "TIDEGATE_NO_SAVING", message });
  }
}

/** Returns the name of a policy if it is new to the set. */
function addName(names: Set<unknown>, policy: Policy): string | undefined {
  const name = withoutUnit(policy.name);
  if (names.has(name)) return undefined;
  names.add(name);
  return name;
}
