// The routes under /v1. Each one reads its input, calls the limiter and writes the response.

import { type CheckRequest, type Decision, type Limiter, rateLimitHeaders } from "tidegate";
import type { Access, Requests } from "../../access/access.ts";
import type { Caller, Right } from "../../access/caller.ts";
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
  answer(
    input: unknown,
    caller: Caller,
    service: { readonly limiter: Limiter; readonly access: Access },
  ): Promise<WrittenAnswer>;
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
    right: "check",
    ask: (limiter, request) => limiter.check(request),
    denied: deniedOf,
    write: decisionJson,
    headers: headersOf,
  }),
  post("check-all", readBatchBody, {
    right: "check",
    ask: (limiter, requests) => limiter.checkAll(requests),
    write: decisionsJson,
  }),
  post("check-every", readEveryBody, {
    right: "check",
    ask: (limiter, { requests, id }) => {
      return limiter.checkEvery(requests, id === undefined ? {} : { id });
    },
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
    right: "check",
    ask: (limiter, request) => limiter.peek(request),
    write: statusJson,
    headers: headersOf,
  }),
  post("reserve", readReserveBody, {
    right: "hold",
    ask: (limiter, request) => limiter.reserve(request),
    denied: deniedOf,
    write: reservationJson,
    headers: headersOf,
  }),
  post("settle", readSettleBody, {
    right: "hold",
    ask: (limiter, { actual, ...held }) => limiter.settle(held, actual),
    write: settlementJson,
    headers: headersOf,
  }),
  post("refund", readCheckBody, {
    right: "hold",
    ask: (limiter, request) => limiter.refund(request),
    write: decisionJson,
    headers: headersOf,
  }),
  post("acquire", readCheckBody, {
    right: "hold",
    ask: (limiter, request) => limiter.acquire(request),
    denied: deniedOf,
    write: permitJson,
    headers: headersOf,
  }),
  post("release", readHeldBody, {
    right: "hold",
    ask: (limiter, permit) => limiter.release(permit),
    write: (released) => `{"released":${released}}`,
  }),
  post("extend", readHeldBody, {
    right: "hold",
    ask: (limiter, permit) => limiter.extend(permit),
    write: (extended) => `{"extended":${extended}}`,
  }),
];

interface Steps<Read, Answer> {
  readonly right: Right;
  readonly ask: (limiter: Limiter, read: Read) => Promise<Answer>;
  readonly write: (answer: Answer) => string;
  readonly denied?: (answer: Answer, read: Read) => WrittenAnswer["denied"];
  readonly headers?: (
    answer: Answer,
    limiter: Limiter,
    read: Read,
  ) => Readonly<Record<string, string>>;
}

function post<Read extends Requests, Answer>(
  name: string,
  read: (body: unknown) => Read,
  steps: Steps<Read, Answer>,
): LimiterRoute {
  return route("POST", name, read, steps);
}

function route<Read extends Requests, Answer>(
  method: LimiterRoute["method"],
  name: string,
  read: (input: unknown) => Read,
  { right, ask, write, headers, denied }: Steps<Read, Answer>,
): LimiterRoute {
  return {
    method,
    path: `/v1/${name}`,
    name,
    async answer(input, caller, { limiter, access }) {
      const request = read(input);
      access.require(caller, right, request);
      const answer = await ask(limiter, request);
      return {
        result: answer,
        json: write(answer),
        headers: headers?.(answer, limiter, request),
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
