// The routes under /v1: for each call its codec, and its entry in the OpenAPI document.

import { type CheckRequest, type Decision, type Limiter, rateLimitHeaders } from "tidegate";
import { countedKey } from "tidegate/validation";
import type { GenericSchema } from "valibot";
import type { Caller, Right } from "../../access/caller.ts";
import { CALLS, type CallInput, runCall, type ServiceCall } from "../../calls/calls.ts";
import { plainRequest } from "../../calls/requests.ts";
import * as results from "../../calls/results.ts";
import { readJson, readQuery } from "../../net/http/read-json.ts";
import type { DoorContext } from "../door.ts";
import {
  decisionJson,
  decisionsJson,
  holdJson,
  settlementJson,
  statusJson,
  withProblem,
} from "./decision-json.ts";

export interface LimiterRoute {
  readonly summary: string;
  readonly description?: string;
  /** Undefined if the calls in the body have their own. */
  readonly right?: Right;
  /** Set for a GET request. Other routes take `body` by POST. */
  readonly query?: GenericSchema;
  readonly body: GenericSchema;
  /** Maximum size of the body, if it is not the usual one. */
  readonly maxBytes?: number;
  readonly response: GenericSchema;
  /**
   * @param input the parsed body, or the query string.
   * @throws ProblemError if the input is invalid or the caller lacks the right, or the TidegateError of the limiter.
   */
  answer(input: unknown, caller: Caller, context: DoorContext): Promise<WrittenAnswer>;
}

export interface WrittenAnswer {
  readonly json: string;
  /** Set if the response has a single decision. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The result of the limiter. */
  readonly result?: unknown;
}

/** By the last part of the path, which is also the `method` label of the metric. */
export const LIMITER_ROUTES: Readonly<Record<string, LimiterRoute>> = {
  check: route(CALLS.check, decisionJson, results.decision, {
    summary: "Decide one request, and take its cost if it is allowed",
    description: "Returns 200 for allowed and for denied requests; see `allowed`.",
    takes: true,
  }),
  "check-all": route(CALLS.checkAll, decisionsJson, results.decisions, {
    summary: "Decide several requests separately, in order",
    description:
      "If one request is invalid, the whole call is rejected and nothing is taken. If an id belongs to an earlier, " +
      "different request, the call also fails, but the other requests are decided.",
  }),
  "check-every": route(CALLS.checkEvery, decisionJson, results.decision, {
    summary: "Decide several requests together: if one is denied, nothing is taken",
    description: "Returns the decision of the most restrictive request; see its policy and key.",
    takes: true,
  }),
  status: route(CALLS.peek, statusJson, results.status, {
    summary: "Return the decision that a check would get now, and every limit; take nothing",
    query: plainRequest,
  }),
  reserve: route(CALLS.reserve, holdJson, results.hold, {
    summary: "Take an estimated cost, to be settled later",
    description: "If a reservation is not settled within its ttl, the estimate stays charged.",
    takes: true,
  }),
  settle: route(CALLS.settle, settlementJson, results.settlement, {
    summary: "Replace the estimate of a reservation with the actual cost",
    description:
      "Gives back the unused units, or charges the excess. The excess can put the key into debt, up to its limit. " +
      "Settling again changes nothing. Returns the current state of the key.",
  }),
  refund: route(CALLS.refund, decisionJson, results.decision, {
    summary: "Return units to a key: the latest first, and never more than were taken",
  }),
  acquire: route(CALLS.acquire, holdJson, results.hold, {
    summary: "Take a permit of a policy with a concurrency limit",
    description: "The other limits of the policy are charged as in a check.",
    takes: true,
  }),
  release: route(CALLS.release, (done) => `{"released":${done}}`, results.released, {
    summary: "Release a permit",
  }),
  extend: route(CALLS.extend, (done) => `{"extended":${done}}`, results.extended, {
    summary: "Restart the ttl of a permit",
  }),
};

interface RouteOptions<Input> extends Pick<LimiterRoute, "summary" | "description"> {
  readonly query?: GenericSchema<unknown, Input>;
  /** Whether the call takes units. Its denials then have problem details. */
  readonly takes?: true;
}

function route<Input extends CallInput, Result>(
  call: ServiceCall<Input, Promise<Result>>,
  write: (result: Result) => string,
  response: GenericSchema,
  options: RouteOptions<Input>,
): LimiterRoute {
  const { query, takes } = options;
  return {
    ...options,
    right: call.right,
    body: call.input,
    response,
    async answer(given, caller, context) {
      const input = query ? readQuery(query, given as string) : readJson(call.input, given);
      const result = await runCall(context, caller, call, input);
      const json = write(result);
      if (!isDecision(result)) return { json, result };
      const { key, cost = 1 } = requestOf(result, input);
      const headers = headersOf(context.limiter, result, key);
      if (result.allowed || !takes) return { json, headers, result };
      return {
        json: withProblem(json, result, context.node.denialId(result, cost)),
        headers,
        result,
      };
    },
  };
}

function isDecision(result: unknown): result is Decision {
  return typeof result === "object" && "allowed" in result!;
}

/** Finds the request that a decision belongs to. */
function requestOf(decision: Decision, input: CallInput): CheckRequest {
  if ("key" in input) return input;
  const counted = countedKey(decision.key);
  const own = input.requests.find(({ policy = decision.policy, key }) => {
    return policy === decision.policy && countedKey(key) === counted;
  });
  return own ?? decision;
}

/** The decision has the hash of a long key, and only the key itself finds an override. */
function headersOf(limiter: Limiter, decision: Decision, key: string): Record<string, string> {
  return { ...rateLimitHeaders(decision, limiter.describe(decision.policy, key)) };
}
