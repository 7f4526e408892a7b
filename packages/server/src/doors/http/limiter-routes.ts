// The routes under /v1. Each one reads its input, calls the limiter and writes the response.

import { type CheckRequest, type Decision, type Limiter, rateLimitHeaders } from "tidegate";
import type { Caller } from "../../access/caller.ts";
import {
  CALLS,
  type CallContext,
  type CallInput,
  runCall,
  type ServiceCall,
} from "../../calls/calls.ts";
import {
  decisionJson,
  decisionsJson,
  permitJson,
  reservationJson,
  settlementJson,
  statusJson,
} from "./decision-json.ts";
import {
  readBatchBody,
  readCheckBody,
  readEveryBody,
  readHeldBody,
  readReserveBody,
  readSettleBody,
  readStatusQuery,
} from "./request-body.ts";

/** A route. Its name is the last part of its path, and the `method` label of its metric. */
export interface LimiterRoute {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly name: string;
  /** Maximum size of the body, if it is not the usual one. */
  readonly maxBytes?: number;
  /**
   * Handles a request.
   * @param input the parsed body, or the query string of a GET request.
   * @throws ProblemError if the input is invalid or the caller lacks the right, or the TidegateError of the limiter.
   */
  answer(input: unknown, caller: Caller, context: CallContext): Promise<WrittenAnswer>;
}

/** A JSON body, and the rate-limit headers if the response has a single decision. */
export interface WrittenAnswer {
  /** The result of the limiter. */
  readonly result: unknown;
  readonly json: string;
  readonly headers: Readonly<Record<string, string>> | undefined;
  /** Set if the request was denied. */
  readonly denied: { readonly decision: Decision; readonly cost: number } | undefined;
}

export const LIMITER_ROUTES: readonly LimiterRoute[] = [
  post("check", readCheckBody, {
    call: CALLS.check,
    denied: deniedOf,
    write: decisionJson,
    headers: headersOf,
  }),
  post("check-all", readBatchBody, {
    call: CALLS.checkAll,
    write: decisionsJson,
  }),
  post("check-every", readEveryBody, {
    call: CALLS.checkEvery,
    write: decisionJson,
    headers: (decision, limiter) => headersOf(decision, limiter, decision),
    denied(decision, { requests }) {
      const own = requests.find(
        ({ policy = decision.policy, key }) => policy === decision.policy && key === decision.key,
      );
      return deniedOf(decision, own ?? {});
    },
  }),
  route("GET", "status", (query) => readStatusQuery(query as string), {
    call: CALLS.peek,
    write: statusJson,
    headers: headersOf,
  }),
  post("reserve", readReserveBody, {
    call: CALLS.reserve,
    denied: deniedOf,
    write: reservationJson,
    headers: headersOf,
  }),
  post("settle", readSettleBody, {
    call: CALLS.settle,
    write: settlementJson,
    headers: headersOf,
  }),
  post("refund", readCheckBody, {
    call: CALLS.refund,
    write: decisionJson,
    headers: headersOf,
  }),
  post("acquire", readCheckBody, {
    call: CALLS.acquire,
    denied: deniedOf,
    write: permitJson,
    headers: headersOf,
  }),
  post("release", readHeldBody, {
    call: CALLS.release,
    write: (released) => `{"released":${released}}`,
  }),
  post("extend", readHeldBody, {
    call: CALLS.extend,
    write: (extended) => `{"extended":${extended}}`,
  }),
];

interface Steps<Read extends CallInput, Result> {
  readonly call: ServiceCall<Read, Promise<Result>>;
  readonly write: (result: Result) => string;
  readonly denied?: (result: Result, read: Read) => WrittenAnswer["denied"];
  readonly headers?: (
    result: Result,
    limiter: Limiter,
    read: Read,
  ) => Readonly<Record<string, string>>;
}

function post<Read extends CallInput, Result>(
  name: string,
  read: (body: unknown) => Read,
  steps: Steps<Read, Result>,
): LimiterRoute {
  return route("POST", name, read, steps);
}

function route<Read extends CallInput, Result>(
  method: LimiterRoute["method"],
  name: string,
  read: (input: unknown) => Read,
  { call, write, headers, denied }: Steps<Read, Result>,
): LimiterRoute {
  return {
    method,
    path: `/v1/${name}`,
    name,
    async answer(input, caller, context) {
      const request = read(input);
      const answer = await runCall(context, caller, call, request);
      return {
        result: answer,
        json: write(answer),
        headers: headers?.(answer, context.limiter, request),
        denied: denied?.(answer, request),
      };
    },
  };
}

function deniedOf(
  decision: Decision,
  { cost = 1 }: Pick<CheckRequest, "cost">,
): WrittenAnswer["denied"] {
  return decision.allowed ? undefined : { decision, cost };
}

/** The decision has the hash of a long key, and only the key itself finds an override. */
function headersOf(
  decision: Decision,
  limiter: Limiter,
  { key }: Pick<CheckRequest, "key">,
): Record<string, string> {
  return { ...rateLimitHeaders(decision, limiter.describe(decision.policy, key)) };
}
