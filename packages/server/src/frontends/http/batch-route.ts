// POST /v1/batch, the route of the clients: several calls of the limiter in one request, each with its own result
// or problem. The response also has the catalog of policies, which a client needs for headers and for its fallback.

import type { Socket } from "node:net";
import { type CheckRequest, type Decision, denialProblem, type Limiter } from "tidegate";
import { hasTrait, joinWords, requestError } from "tidegate/internal/options";
import type { Caller } from "../../access/caller.ts";
import { toProblemError } from "../../base/problem.ts";
import { requestsOf } from "../../calls/call-input.ts";
import { CALLS, RESERVE_SOON, runCall, type ServiceCall } from "../../calls/calls.ts";
import { type CallInput, MAX_BATCH, MAX_CALL_BYTES } from "../../calls/requests.ts";
import { releaseUnreceived } from "../../calls/unreceived.ts";
import { readJson } from "../../net/http/read-json.ts";
import type { FrontendContext } from "../frontend.ts";
import {
  type BatchItem,
  type BatchOptions,
  batchBody,
  batchResponse,
  type CallOutcome,
  MIN_TIMEOUT_TO_WAIT_MS,
} from "./batch-schemas.ts";
import { catalogFor, withLimits } from "./catalog.ts";
import { isDecision, type LimiterRoute, rateLimitHeadersOf } from "./limiter-routes.ts";

type AnyCall = ServiceCall<CallInput, Promise<unknown>>;

const METHODS = new Map<string, AnyCall>(Object.entries(CALLS));

export const BATCH_ROUTE: LimiterRoute = {
  summary: "Make several calls in one request",
  description:
    "The route of the clients. The calls begin in order. Each needs the permission of its own route, and succeeds or " +
    `fails alone. The body may have ${MAX_CALL_BYTES} bytes and ${MAX_BATCH} requests in total.`,
  body: batchBody,
  maxBytes: MAX_CALL_BYTES,
  response: batchResponse,

  async answer(input, caller, context, socket) {
    const { calls, catalogVersion, ...options } = readJson(batchBody, input);
    const total = countRequests(calls);
    if (total > MAX_BATCH)
      throw requestError("calls", `at most ${MAX_BATCH} requests in total`, total);

    const sender = { caller, socket };
    const answers = await Promise.all(calls.map((call) => runItem(context, sender, call, options)));

    const current = catalogFor(context.node.control.policies.inForce, caller);
    const isUpToDate = current.version === catalogVersion;
    const catalog = isUpToDate ? undefined : withLimits(current, context.limiter);
    return { status: 200, body: JSON.stringify({ answers, catalog }) };
  },
};

/** A call with a list counts once for each request in it. */
function countRequests(calls: readonly BatchItem[]): number {
  let total = 0;
  for (const { body } of calls) {
    total += Array.isArray(body?.requests) ? Math.max(body.requests.length, 1) : 1;
  }
  return total;
}

/**
 * Never rejects: an error becomes the `problem` of this call alone.
 * The option `ready` asks for ready-made headers, instead of the limits from which a client would build them.
 */
async function runItem(
  context: FrontendContext,
  { caller, socket }: { readonly caller: Caller; readonly socket: Socket | undefined },
  { method, body }: BatchItem,
  { ready: wantsHeaders = false, timeoutMs = 0 }: BatchOptions,
): Promise<CallOutcome> {
  const { limiter, unexpected } = context;
  try {
    const call =
      method === "guard" ? chooseCheckOrReserve(limiter, body, timeoutMs) : METHODS.get(method);
    if (call === undefined) throw requestError("method", joinWords([...METHODS.keys()]), method);

    const input = readJson(call.input, body);
    const result = await runCall(context, caller, call, input);
    // The fallback of a client that has gone may have allowed the work, so the estimate stays charged.
    if (socket?.writable === false) releaseUnreceived(limiter, { input, result }, undefined);

    if (wantsHeaders && isDecision(result)) return addHeaders(limiter, result, input);
    return addUncataloguedLimits(limiter, result, input);
  } catch (error) {
    return { problem: toProblemError(error, unexpected).details };
  }
}

/** For a thin client, which passes on the headers and the denial as they are. */
function addHeaders(limiter: Limiter, decision: Decision, input: CallInput): CallOutcome {
  const denial = decision.allowed ? undefined : denialProblem(decision);
  return { result: decision, headers: { ...rateLimitHeadersOf(limiter, decision, input) }, denial };
}

/**
 * For a client that builds the headers itself. Its catalog has the limits of policies and plans, but not those of a
 * key's override, or of the request itself. Such limits are sent in the field `overrides`, by request.
 */
function addUncataloguedLimits(limiter: Limiter, result: unknown, input: CallInput): CallOutcome {
  const overrides = requestsOf(input).map((request) => describeIfNotInCatalog(limiter, request));
  return overrides.some((override) => override !== null) ? { result, overrides } : { result };
}

/** Describes the limits of a request if they are its own, or those of its key's override. Otherwise returns null. */
function describeIfNotInCatalog(limiter: Limiter, request: CheckRequest): object | null {
  try {
    const description = limiter.describe(request.policy ?? "", request.key, request);
    if (request.limits !== undefined) return description;

    // Descriptions are cached, so a key without an override gets the same object as its policy or plan.
    const withoutKey = limiter.describe(description.name, undefined, request);
    const hasOverride = description !== withoutKey;
    return hasOverride ? description : null;
  } catch {
    // A reload has removed the plan of a reservation. The call has succeeded all the same.
    return null;
  }
}

/** "guard" is the call of a middleware: a reservation if the limits have permits, and otherwise a check. */
function chooseCheckOrReserve(limiter: Limiter, body: unknown, timeoutMs: number): AnyCall {
  if (!hasPermits(limiter, body)) return CALLS.check;

  // RESERVE_SOON waits up to 50 ms for a free permit. A client with a short timeout cannot afford that.
  return timeoutMs < MIN_TIMEOUT_TO_WAIT_MS ? CALLS.reserve : RESERVE_SOON;
}

/**
 * Whether a request has a concurrency limit. The body is not validated yet, because its schema depends on the result.
 * For an invalid one, this returns false: the check then reports the mistake to the client.
 */
function hasPermits(limiter: Limiter, body: unknown): boolean {
  try {
    const request = body as CheckRequest;
    const { limits } = limiter.describe(request.policy ?? "", request.key, request);
    return hasTrait(limits, "holdsPermits");
  } catch {
    return false;
  }
}
