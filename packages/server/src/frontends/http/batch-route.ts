// POST /v1/batch, the route of the clients: several calls of the limiter in one request, each with its own result
// or problem. The response also has the policies, which a client needs for headers and for its fallback.

import { type CheckRequest, denialProblem, type Limiter } from "tidegate";
import { hasTrait, joinWords, requestError } from "tidegate/internal/options";
import * as v from "valibot";
import type { Caller } from "../../access/caller.ts";
import { about, flag, listOf, optionalOf, resource, text } from "../../base/json-schemas.ts";
import { problemDetails, toProblemError } from "../../base/problem.ts";
import { CALLS, RESERVE_SOON, requestsOf, runCall, type ServiceCall } from "../../calls/calls.ts";
import { boundedList, type CallInput, MAX_BATCH, MAX_CALL_BYTES } from "../../calls/requests.ts";
import { readJson } from "../../net/http/read-json.ts";
import type { FrontendContext } from "../frontend.ts";
import { buildCatalog, catalog, withLimits } from "./catalog.ts";
import { headersOf, isDecision, type LimiterRoute } from "./limiter-routes.ts";

const MAX_CALLS = 100;

/** With a shorter timeout, a client would take the wait for a permit for an outage, and might allow the request. */
const PATIENT_MS = 200;

type AnyCall = ServiceCall<CallInput, Promise<unknown>>;

const METHODS = new Map<string, AnyCall>(Object.entries(CALLS));

const batchItem = v.strictObject({
  method: about(v.string("the name of a method"), {
    enum: [...METHODS.keys(), "guard"],
    description: "guard is reserve if the limits of the key have permits, and otherwise check",
  }),
  body: about(
    v.custom<{ requests?: unknown } | null>((body) => typeof body === "object", "an object"),
    {
      type: "object",
      description: "The body of the method's own route",
    },
  ),
});

const batchBody = resource("BatchRequest", {
  calls: boundedList(batchItem, MAX_CALLS, "calls"),
  catalogVersion: v.exactOptional(v.string("the version of the last catalog")),
  ready: v.optional(flag("Adds `headers` and `denial` to decisions")),
  timeoutMs: optionalOf(
    v.number("a number"),
    `The caller's timeout. From ${PATIENT_MS} on, guard waits up to 50 ms for a permit`,
  ),
});

const batchAnswer = v.strictObject({
  result: optionalOf(v.unknown(), "The return value of the library's method"),
  overrides: v.optional(
    listOf(
      v.nullable(
        about(
          v.custom<object>(() => true),
          { type: "object" },
        ),
      ),
      "For each request: the limits of its key's override, or its own, as describe() of the library returns " +
        "them, or null. Absent if all are null.",
    ),
  ),
  problem: v.optional(problemDetails),
  headers: optionalOf(v.record(text(), text()), "The rate-limit headers of the decision"),
  denial: optionalOf(v.unknown(), "The problem details that a middleware sends"),
});

export const BATCH_ROUTE: LimiterRoute = {
  summary: "Make several calls in one request",
  description:
    "The route of the clients. The calls begin in order. Each needs the permission of its own route, and succeeds or " +
    `fails alone. The body may have ${MAX_CALL_BYTES} bytes and ${MAX_BATCH} requests in total.`,
  body: batchBody,
  maxBytes: MAX_CALL_BYTES,
  response: resource("BatchResponse", {
    answers: listOf(batchAnswer),
    catalog: v.optional(catalog),
  }),
  async answer(input, caller, context) {
    const { calls, catalogVersion, ...options } = readJson(batchBody, input);
    let total = 0;
    for (const requests of calls.map((call) => call.body?.requests))
      total += Array.isArray(requests) ? Math.max(requests.length, 1) : 1;
    if (total > MAX_BATCH)
      throw requestError("calls", `at most ${MAX_BATCH} requests in total`, total);
    const answers = await Promise.all(calls.map((call) => run(context, caller, call, options)));
    const current = buildCatalog(context.node.control.policies.inForce, caller);
    const isKnown = current.version === catalogVersion;
    const catalog = isKnown ? undefined : withLimits(current, context.limiter);
    return { status: 200, body: JSON.stringify({ answers, catalog }) };
  },
};

async function run(
  context: FrontendContext,
  caller: Caller,
  { method, body }: v.InferOutput<typeof batchItem>,
  { ready = false, timeoutMs = 0 }: Omit<v.InferOutput<typeof batchBody>, "calls">,
): Promise<v.InferOutput<typeof batchAnswer>> {
  const { limiter, unexpected } = context;
  try {
    const call = method === "guard" ? guardCall(limiter, body, timeoutMs) : METHODS.get(method);
    if (call === undefined) throw requestError("method", joinWords([...METHODS.keys()]), method);
    const input = readJson(call.input, body);
    const result = await runCall(context, caller, call, input);
    if (ready && isDecision(result)) {
      const denial = result.allowed ? undefined : denialProblem(result);
      return { result, headers: { ...headersOf(limiter, result, input) }, denial };
    }
    const overrides = requestsOf(input).map((request) => {
      try {
        const description = limiter.describe(request.policy ?? "", request.key, request);
        // A client cannot describe the limits that a request brings along.
        if (request.limits !== undefined) return description;
        return description === limiter.describe(description.name, undefined, request)
          ? null
          : description;
      } catch {
        // A reload has removed the plan of a reservation. The call is done all the same.
        return null;
      }
    });
    return overrides.some((override) => override !== null) ? { result, overrides } : { result };
  } catch (error) {
    return { problem: toProblemError(error, unexpected).details };
  }
}

function guardCall(limiter: Limiter, body: unknown, timeoutMs: number): AnyCall {
  try {
    const request = body as CheckRequest;
    const { limits } = limiter.describe(request.policy ?? "", request.key, request);
    if (!hasTrait(limits, "holdsPermits")) return CALLS.check;
    return timeoutMs < PATIENT_MS ? CALLS.reserve : RESERVE_SOON;
  } catch {
    // The check reports the mistake, after it has tested the permissions.
    return CALLS.check;
  }
}
