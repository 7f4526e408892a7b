// Reports the peeks and charges of Envoy to the metrics, the dashboard and the history, so that each request counts
// once. Under a budget, Envoy makes two calls for a request: a cost of 0, and after the response the charge. Nothing
// marks the second call. See docs/design/envoy.md.

import type { ServiceTelemetry } from "tidegate-control";
import type { DescriptorCall } from "./ask-limiter.ts";
import { isStricter } from "./write-response.ts";

/** More than 1, because a load balancer sends a node the charges of other nodes' requests too. */
const CHARGES_PER_PEEK = 2;
/** After a budget has become a rule with a cost for each request, this many requests are taken for charges. */
const MAX_EXPECTED = 1_000;

export class RequestReports {
  readonly #telemetry: ServiceTelemetry;
  /** By policy: how many of its next charges belong to requests that are counted already. */
  readonly #expectedCharges = new WeakMap<object, number>();

  constructor(telemetry: ServiceTelemetry) {
    this.#telemetry = telemetry;
  }

  /** See AskOptions. */
  readonly report = (calls: DescriptorCall[], checks: readonly DescriptorCall[]): void => {
    const requests = calls.filter(
      (call) => !this.#isSecondCall(call) && call.alternative !== "exhausted",
    );
    const isAllowed = ![...requests, ...checks].some(({ isDenied }) => isDenied);
    // Like a list of checks, a request counts under its strictest policy. If it has checks, they have counted it.
    const strictest = checks.length > 0 ? undefined : requests.reduce(stricter, undefined);
    for (const call of calls) {
      const { decision, kind, hits } = call;
      const units = kind === "charge" ? hits : 0;
      const isAlsoAllowed = isAllowed && call !== strictest && requests.includes(call);
      if (call === strictest) this.#telemetry.onDecision(decision!, isAllowed ? units : hits || 1);
      if (call !== strictest || !isAllowed)
        this.#telemetry.alsoUsed(decision!, units, isAlsoAllowed);
    }
  };

  /** Guesses whether a charge follows a peek: each peek raises the expected charges, and each charge lowers them. */
  #isSecondCall({ kind, request }: DescriptorCall): boolean {
    const policy = this.#telemetry.policies.get(request.policy);
    if (policy === undefined || kind === "check") return false;
    const expected = this.#expectedCharges.get(policy) ?? 0;
    const next = kind === "peek" ? expected + CHARGES_PER_PEEK : expected - 1;
    this.#expectedCharges.set(policy, Math.min(Math.max(next, 0), MAX_EXPECTED));
    return kind === "charge" && expected > 0;
  }
}

function stricter(a: DescriptorCall | undefined, b: DescriptorCall): DescriptorCall {
  if (a === undefined || a.isDenied !== b.isDenied) return a?.isDenied ? a : b;
  return isStricter(b.decision!, a.decision!) ? b : a;
}
