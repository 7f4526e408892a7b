// GET /gate/NAME: answers a proxy with a status, from the headers of a request alone.

import type { IncomingMessage, ServerResponse } from "node:http";
import { type Decision, denialProblem, rateLimitHeaders } from "tidegate";
import { show } from "tidegate/validation";
import { TokenNeeded } from "../../access/access.ts";
import { PROBLEM_TYPE, ProblemError } from "../../base/problem.ts";
import { CALLS } from "../../calls/calls.ts";
import { sendBody } from "../../net/http/answer.ts";
import { get, type HttpHandler, pathOf } from "../../net/http/router.ts";
import type { DoorContext } from "../door.ts";
import { gateKey } from "./gate-key.ts";
import { GATE_PREFIX, type Gate } from "./gate-settings.ts";

type GateLookup = (name: string) => Gate | undefined;

/** Creates the handler of all gates. It rejects with a ProblemError if the proxy is configured wrongly. */
export function createGateHandler(context: DoorContext, gateOf: GateLookup): HttpHandler {
  const { metrics, timers, tracing } = context;
  const observe = metrics.timer("http", "gate");
  return get(async (request, response) => {
    const startedMs = timers.now();
    const { headers } = request;
    response.setHeader("Cache-Control", "no-store");
    // A proxy may announce the body of its client and never send it. The next request would be read as that body.
    if (Number(headers["content-length"]) > 0 || headers["transfer-encoding"] !== undefined)
      response.setHeader("Connection", "close");
    const gate = authorizedGate(context, gateOf, request);
    const key = gateKey(gate, headers);
    const endSpan = tracing?.http(request.method!, `${GATE_PREFIX}{name}`, headers);
    const decision = await answer(context, gate, key, response);
    endSpan?.(response.statusCode, decision);
    observe(timers.now() - startedMs);
  });
}

function authorizedGate(
  { access }: DoorContext,
  gateOf: GateLookup,
  request: IncomingMessage,
): Gate {
  const { socket, headers } = request;
  // Not Authorization: proxies pass on that header of their client.
  const token = headers["tidegate-token"];
  try {
    const caller = access.identify(socket, { authorization: token && `Bearer ${token}` });
    const name = pathOf(request).slice(GATE_PREFIX.length);
    const gate = gateOf(name);
    if (gate === undefined)
      throw new ProblemError(
        "not-found",
        `There is no gate ${show(name)}. Add it to "gates" in the configuration.`,
      );
    access.require(caller, CALLS.check.right, gate.policy);
    return gate;
  } catch (error) {
    throw error instanceof TokenNeeded ? error.sentAs("Tidegate-Token:") : error;
  }
}

/** Sends the decision and returns it. */
async function answer(
  { limiter, readiness, node }: DoorContext,
  { policy, cost, deniedStatus = 429 }: Gate,
  key: string,
  response: ServerResponse,
): Promise<Decision> {
  const decision = await CALLS.check.run(limiter, { policy, key, cost });
  const headers = rateLimitHeaders(decision, limiter.describe(decision.policy, key));
  // Without a body, because nginx does not reuse a connection after a body that it has not read.
  if (decision.allowed) sendBody(response, readiness, 200, "", { ...headers });
  else {
    const problem = { ...denialProblem(decision), instance: node.denialId(decision, cost) };
    const status = problem.status === 429 ? deniedStatus : problem.status;
    sendBody(response, readiness, status, JSON.stringify({ ...problem, status }), {
      ...headers,
      "Content-Type": PROBLEM_TYPE,
    });
  }
  return decision;
}
