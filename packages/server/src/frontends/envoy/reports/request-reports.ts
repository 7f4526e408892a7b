// Reports Envoy's peeks and charges to the metrics, the dashboard and the history, so that each request counts once.
//
// Under a budget, such as tokens of a language model, Envoy makes two calls for a request: a peek with a cost of 0, and
// after the response a charge of the true cost. Nothing marks the second call, so this file guesses. A wrong guess
// never changes a decision. See docs/design/service.md.
//
//   peek, then charge of 300   the peek counts the request, and the charge only adds 300 units
//   charge of 300 alone        the charge counts the request, with its 300 units

import type { Decision } from "tidegate";
import type { ServiceTelemetry } from "tidegate-control";
import type { DescriptorCall } from "../ask-limiter.ts";
import { isStricter } from "../write-response.ts";

/**
 * How many charges a node expects after each peek. On average one follows, but a load balancer spreads them unevenly,
 * so a node also gets charges for the peeks of other nodes. The second one is a margin for that.
 */
const CHARGES_PER_PEEK = 2;
/** If Envoy stops peeking for a policy, at most this many later charges are wrongly taken to follow a peek. */
const MAX_EXPECTED_CHARGES = 1_000;

type DecidedCall = DescriptorCall & { readonly decision: Decision };

export class RequestReports {
  readonly #telemetry: ServiceTelemetry;
  readonly #expectedCharges: ExpectedCharges;

  constructor(telemetry: ServiceTelemetry) {
    this.#telemetry = telemetry;
    this.#expectedCharges = new ExpectedCharges(telemetry);
  }

  /**
   * Like a list of checks, a request counts once, under its strictest policy. Its other calls only add their usage.
   * @param unreported the calls of one request that the limiter has not reported.
   * @param checks the calls that it has reported. If there are any, they have counted the request.
   */
  report(unreported: readonly DescriptorCall[], checks: readonly DescriptorCall[]): void {
    const calls = unreported.filter(isDecided);
    const uncounted = this.#expectedCharges.observe(calls);
    const isRequestAllowed = !uncounted.some(isDenied) && !checks.some(isDenied);
    const strictest = checks.length > 0 ? undefined : findStrictest(uncounted);

    for (const call of calls) {
      if (call === strictest) this.#countRequest(call, isRequestAllowed);
      else if (isRequestAllowed && uncounted.includes(call)) this.#addAllowedUse(call);
      else this.#addUnitsOnly(call);
    }
  }

  /** Shows the call in its policy's traffic as allowed, although the request counts under another policy. */
  #addAllowedUse(call: DecidedCall): void {
    this.#telemetry.addAllowedCheck(call.decision, chargedUnits(call));
  }

  /** Adds the units of a charge to its policy's traffic, but no request. */
  #addUnitsOnly(call: DecidedCall): void {
    this.#telemetry.addSpentUnits(call.decision, chargedUnits(call));
  }

  #countRequest(call: DecidedCall, isAllowed: boolean): void {
    if (isAllowed) {
      this.#telemetry.onDecision(call.decision, chargedUnits(call));
      return;
    }

    // A peek has no units, but its denial must count.
    const deniedUnits = call.hits || 1;
    this.#telemetry.onDecision(call.decision, deniedUnits);
    // A denied charge has still used its units.
    this.#addUnitsOnly(call);
  }
}

/** The guess: how many of a policy's next charges belong to requests that a peek has counted already. */
class ExpectedCharges {
  readonly #telemetry: ServiceTelemetry;
  /** The keys are the telemetry's entries, so that a count is freed with its policy. */
  readonly #byPolicy = new WeakMap<object, number>();

  constructor(telemetry: ServiceTelemetry) {
    this.#telemetry = telemetry;
  }

  /** Updates the guess with each call. Returns those that stand for a request which has not been counted yet. */
  observe(calls: readonly DecidedCall[]): DecidedCall[] {
    const uncounted: DecidedCall[] = [];
    for (const call of calls) {
      const followsPeek = this.#expects(call);
      this.#update(call);
      // An exhausted alternative is a limit that the request did not need, because another one had room.
      if (!followsPeek && call.alternative !== "exhausted") uncounted.push(call);
    }
    return uncounted;
  }

  /** Whether this call is probably the charge that follows a peek. */
  #expects({ kind, request }: DescriptorCall): boolean {
    if (kind !== "charge") return false;
    const policy = this.#telemetry.policies.get(request.policy);
    return policy !== undefined && (this.#byPolicy.get(policy) ?? 0) > 0;
  }

  /** Each peek raises the number, and each charge lowers it. */
  #update({ kind, request }: DescriptorCall): void {
    const policy = this.#telemetry.policies.get(request.policy);
    if (policy === undefined || kind === "check") return;

    const change = kind === "peek" ? CHARGES_PER_PEEK : -1;
    const expected = (this.#byPolicy.get(policy) ?? 0) + change;
    this.#byPolicy.set(policy, Math.min(Math.max(expected, 0), MAX_EXPECTED_CHARGES));
  }
}

function chargedUnits({ kind, hits }: DescriptorCall): number {
  return kind === "charge" ? hits : 0;
}

function isDenied(call: DescriptorCall): boolean {
  return call.isDenied;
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
