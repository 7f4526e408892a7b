// Reports Envoy's peeks and charges to the metrics, the dashboard and the history, so that each request counts once.
//
// Under a budget, such as tokens of a language model, Envoy makes two calls for a request: a peek with a cost of 0, and
// after the response a charge of the true cost. Nothing marks the second call, so this file guesses. A wrong guess
// never changes a decision. See docs/design/envoy.md.

import type { Decision } from "tidegate";
import type { ServiceTelemetry } from "tidegate-control";
import type { DescriptorCall } from "./ask-limiter.ts";
import { isStricter } from "./write-response.ts";

/** More than 1, because a load balancer also sends a node the charges for other nodes' peeks. */
const CHARGES_PER_PEEK = 2;
/** If a rule stops being a budget, at most this many of its requests are mistaken for second calls. */
const MAX_EXPECTED_CHARGES = 1_000;

type DecidedCall = DescriptorCall & { readonly decision: Decision };

export class RequestReports {
  readonly #telemetry: ServiceTelemetry;
  /**
   * By the telemetry's entry for a policy: how many of its next charges belong to requests that are counted already.
   */
  readonly #expectedCharges = new WeakMap<object, number>();

  constructor(telemetry: ServiceTelemetry) {
    this.#telemetry = telemetry;
  }

  /**
   * @param unreported the decided calls of one request that the limiter has not reported.
   * @param checks the calls that it has reported.
   */
  report(unreported: readonly DescriptorCall[], checks: readonly DescriptorCall[]): void {
    const calls = unreported.filter(isDecided);

    // These are the calls that stand for a new request.
    const firstCalls: DecidedCall[] = [];
    for (const call of calls) {
      const isSecondCall = call.kind === "charge" && this.#expectsCharge(call);
      this.#updateExpectedCharges(call);
      if (!isSecondCall && call.alternative !== "exhausted") firstCalls.push(call);
    }

    const isAllowed = ![...firstCalls, ...checks].some(({ isDenied }) => isDenied);
    // Like a list of checks, a request counts under its strictest policy. If it has checks, they have counted it.
    const strictest = checks.length > 0 ? undefined : findStrictest(firstCalls);

    for (const call of calls) {
      const { decision, kind, hits } = call;
      const chargedUnits = kind === "charge" ? hits : 0;
      if (call !== strictest) {
        const isAllowedRequest = isAllowed && firstCalls.includes(call);
        this.#telemetry.alsoUsed(decision, chargedUnits, isAllowedRequest);
      } else if (isAllowed) {
        this.#telemetry.onDecision(decision, chargedUnits);
      } else {
        // A denied peek counts as one denied unit. A denied charge has still used its units.
        this.#telemetry.onDecision(decision, hits || 1);
        this.#telemetry.alsoUsed(decision, chargedUnits, false);
      }
    }
  }

  #expectsCharge({ request }: DescriptorCall): boolean {
    const policy = this.#telemetry.policies.get(request.policy);
    return policy !== undefined && (this.#expectedCharges.get(policy) ?? 0) > 0;
  }

  /** Each peek raises the number of expected charges, and each charge lowers it. */
  #updateExpectedCharges({ kind, request }: DescriptorCall): void {
    const policy = this.#telemetry.policies.get(request.policy);
    if (policy === undefined || kind === "check") return;

    const change = kind === "peek" ? CHARGES_PER_PEEK : -1;
    const expected = (this.#expectedCharges.get(policy) ?? 0) + change;
    this.#expectedCharges.set(policy, Math.min(Math.max(expected, 0), MAX_EXPECTED_CHARGES));
  }
}

function isDecided(call: DescriptorCall): call is DecidedCall {
  return call.decision !== undefined;
}

function findStrictest(calls: readonly DecidedCall[]): DecidedCall | undefined {
  let strictest: DecidedCall | undefined;
  for (const call of calls) {
    if (strictest === undefined || isStricterCall(call, strictest)) strictest = call;
  }
  return strictest;
}

function isStricterCall(call: DecidedCall, other: DecidedCall): boolean {
  if (call.isDenied !== other.isDenied) return call.isDenied;
  return isStricter(call.decision, other.decision);
}
