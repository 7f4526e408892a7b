// GET /forward-auth/NAME: answers a proxy with a status, from the headers of a request alone.

import type { IncomingMessage } from "node:http";
import { type CheckRequest, type Decision, denialProblem, rateLimitHeaders } from "tidegate";
import { proxyDeniedMessage, show } from "tidegate/internal/options";
import { denialPage, PAGE_HEADERS, wantsPage } from "tidegate/internal/service";
import { TokenNeeded } from "../../access/access.ts";
import { PROBLEM_TYPE, ProblemError } from "../../base/problem.ts";
import { CALLS, describeDecision } from "../../calls/calls.ts";
import type { HttpAnswer } from "../../net/http/answer.ts";
import { type AnsweringRoute, pathOf } from "../../net/http/router.ts";
import type { FrontendContext } from "../frontend.ts";
import { countsUntrustedHop, forwardAuthKey, proxyAsClient } from "./forward-auth-key.ts";
import { FORWARD_AUTH_PREFIX, type ForwardAuthEndpoint } from "./forward-auth-settings.ts";

type EndpointLookup = (name: string) => ForwardAuthEndpoint | undefined;

const UNTRUSTED_HOP =
  "A forward auth request has several addresses in X-Forwarded-For, and the last is not a trusted hop. If your proxy " +
  "is behind a load balancer, all clients share one limit until you trust it, as in trustedHops: 1 or " +
  "trustedHops: [10.0.0.0/8]. Otherwise the other addresses are forged and were ignored.";

/** Creates the route of all endpoints. It throws a ProblemError if the proxy is configured wrongly. */
export function createForwardAuthRoute(
  context: FrontendContext,
  endpointOf: EndpointLookup,
): AnsweringRoute {
  const { limiter, logger, metrics, timers, tracing } = context;
  const observe = metrics.timer("http", "forward-auth");
  let hasWarnedOfHop = false;
  return {
    method: "GET",
    async answer(request) {
      const startedMs = timers.now();
      const { headers } = request;
      const endpoint = authorizedEndpoint(context, endpointOf, request);
      const { policy, cost } = endpoint;
      const asked = {
        policy,
        key: forwardAuthKey(endpoint, headers),
        cost,
        plan: choosePlan(context, endpoint, request),
      };
      // Any client may cause this with a forged header, so it is one line in the log and no problem of the node.
      if (!hasWarnedOfHop && countsUntrustedHop(endpoint, headers)) {
        hasWarnedOfHop = true;
        logger.warn({ path: pathOf(request) }, UNTRUSTED_HOP);
      }

      const endSpan = tracing?.http(request.method!, `${FORWARD_AUTH_PREFIX}{name}`, headers);
      const decision = await limiter.check(asked);
      const proxy = decision.allowed ? undefined : proxyAsClient(endpoint, headers);
      if (proxy && asked.key.includes(proxy))
        context.node.control.problems.recur("forward-auth", "proxy", proxyDeniedMessage(proxy));
      const answer = buildAnswer(context, endpoint, asked, decision, headers.accept);
      endSpan?.(answer.status, decision);
      observe(timers.now() - startedMs);
      return answer;
    },
  };
}

function authorizedEndpoint(
  { access }: FrontendContext,
  endpointOf: EndpointLookup,
  request: IncomingMessage,
): ForwardAuthEndpoint {
  const { socket, headers } = request;
  // Not Authorization: proxies pass on that header of their client.
  const token = headers["tidegate-token"];
  try {
    const caller = access.identify(socket, { authorization: token && `Bearer ${token}` });
    const name = pathOf(request).slice(FORWARD_AUTH_PREFIX.length);
    const endpoint = endpointOf(name);
    if (endpoint === undefined)
      throw new ProblemError(
        "not-found",
        `There is no forward auth endpoint ${show(name)}. Add it to "forwardAuth" in the configuration.`,
      );
    access.require(caller, CALLS.check.permission, endpoint.policy);
    return endpoint;
  } catch (error) {
    throw error instanceof TokenNeeded ? error.sentAs("Tidegate-Token:") : error;
  }
}

/** If the header names no plan of the policy, the endpoint's own plan or the policy's limits still apply. */
function choosePlan(
  { node }: FrontendContext,
  { policy, plan, planHeader }: ForwardAuthEndpoint,
  request: IncomingMessage,
): string | undefined {
  if (planHeader === undefined) return plan;
  const { policies, problems } = node.control;
  const named = request.headers[planHeader.toLowerCase()]?.toString();
  if (named && Object.hasOwn(policies.byName.get(policy)?.definition.plans ?? {}, named))
    return named;
  if (named || plan === undefined) {
    const path = pathOf(request);
    const wrong = named
      ? `${show(named)} in ${planHeader}, which is not a plan of ${policy}`
      : `no ${planHeader}`;
    const instead =
      plan === undefined ? "the limits of the policy apply" : `the plan ${plan} applies`;
    problems.recur(
      "forward-auth",
      `${path} ${Boolean(named)}`,
      `${path} received ${wrong}; ${instead}`,
    );
  }
  return plan;
}

function buildAnswer(
  { limiter, node }: FrontendContext,
  { deniedStatus = 429 }: ForwardAuthEndpoint,
  request: CheckRequest,
  decision: Decision,
  accept: string | undefined,
): HttpAnswer {
  const limits = rateLimitHeaders(decision, describeDecision(limiter, decision, request));
  const headers = { "Cache-Control": "no-store", ...limits };
  // Without a body, because nginx does not reuse a connection after a body that it has not read.
  if (decision.allowed) return { status: 200, body: "", headers, result: decision };
  const problem = { ...denialProblem(decision), instance: node.denialId(decision, request) };
  const status = problem.status === 429 ? deniedStatus : problem.status;
  if (wantsPage(accept)) {
    const body = denialPage(decision, problem.instance);
    return { status, body, headers: { ...headers, ...PAGE_HEADERS }, result: decision };
  }
  const body = JSON.stringify({ ...problem, status });
  return { status, body, headers: { ...headers, "Content-Type": PROBLEM_TYPE }, result: decision };
}
