// The endpoints that a service has for proxies, as Frontends: forward auth and Envoy. `can` says which requests one can
// express. service-world.ts configures the endpoints, domains and rules that are named here.

import assert from "node:assert/strict";
import { shouldRateLimit } from "../../../../packages/server/test/frontends/envoy/support.ts";
import type {
  createHttpClient,
  GrpcClient,
} from "../../../../packages/server/test/service-support.ts";
import type { Request } from "../draw-history.ts";
import type { Frontend } from "../world.ts";

export type Get = (
  path: string,
  headers: Record<string, string>,
) => ReturnType<ReturnType<typeof createHttpClient>>;

const CHECKING_DOMAIN = "edge";
/** This domain charges denied requests too. */
const CHARGING_DOMAIN = "late";
/** Each other rule has the name of the plan that it chooses. */
const RULE_WITHOUT_PLAN = "own";
const PLAN_WITHOUT_RULE = "trial";

/** Whether a proxy can express a request: it counts in the policy "web", with a plain cost. */
const isForProxy = ({ policy, limits, cost }: Request) =>
  policy === "web" && !limits && typeof cost === "number" && cost > 0;

/** Converts a time to retry from seconds to milliseconds. */
const retryAfterToMs = (retryAfter: unknown) =>
  retryAfter === undefined ? undefined : 1_000 * Number(retryAfter);

/** An endpoint has a fixed cost, so the service has one for each cost from 1 to 3. */
export function forwardAuthFrontend(get: Get): Frontend {
  return {
    name: "forward auth",
    can: ([request, ...others], id) =>
      others.length === 0 && !id && isForProxy(request!) && Number(request!.cost) <= 3,
    async check(request) {
      const { key, cost, plan = "" } = request as Request;
      const requestHeaders = { "x-caller": key, "x-plan": plan, "x-forwarded-for": "192.0.2.1" };
      const { status, headers, text } = await get(`/forward-auth/cost-${cost}`, requestHeaders);
      assert.ok(status === 200 || status === 429, text);
      return { allowed: status === 200, roundedWaitMs: retryAfterToMs(headers["retry-after"]) };
    },
  };
}

export function envoyFrontends({ channel }: GrpcClient, token: string): Frontend[] {
  async function ask(
    domain: string,
    requests: Request | Request[],
    { isNegativeHits = false } = {},
  ) {
    const descriptors = [requests].flat().map(({ key, cost, plan = RULE_WITHOUT_PLAN }) => ({
      entries: [
        { key: "rule", value: plan },
        { key: "caller", value: key },
      ],
      hitsAddend: { value: cost },
      isNegativeHits,
    }));
    const response = await shouldRateLimit(channel, { domain, descriptors }, token);
    const header = response.responseHeadersToAdd?.find(({ key }) => /^retry-after$/i.test(key));
    return { allowed: response.overallCode === "OK", roundedWaitMs: retryAfterToMs(header?.value) };
  }
  const hasRule = (request: Request) => isForProxy(request) && request.plan !== PLAN_WITHOUT_RULE;
  return [
    {
      name: "Envoy",
      can: (requests, id) => !id && requests.every(hasRule),
      check: (requests) => ask(CHECKING_DOMAIN, requests),
      refund: (request) => ask(CHECKING_DOMAIN, request, { isNegativeHits: true }),
    },
    {
      name: "Envoy with chargeDenied",
      // It charges each cost in a step of its own.
      can: ([request, ...others]) => others.length === 0 && hasRule(request!),
      charge: async (request) => ({
        ...(await ask(CHARGING_DOMAIN, request)),
        chargesBlocked: true,
      }),
    },
  ];
}
