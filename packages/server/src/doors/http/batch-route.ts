// POST /v1/batch, the route of tidegate-client: several calls of the limiter in one request, each with its own result
// or problem. The response also has the policies, which a client needs for headers and for its fallback.

import type { CheckRequest, Limiter } from "tidegate";
import { joinWords, requestError } from "tidegate/validation";
import { type Access, listOf, type Requests } from "../../access/access.ts";
import type { Caller, Right } from "../../access/caller.ts";
import { problemOf } from "../../base/problem.ts";
import { MAX_BATCH } from "../../calls/max-batch.ts";
import { catalogOf, type PolicySet } from "./catalog.ts";
import type { LimiterRoute } from "./limiter-routes.ts";
import {
  readBatchBody,
  readCheckBody,
  readEveryBody,
  readFields,
  readHeldBody,
  readReserveBody,
  readSettleBody,
  type Shape,
} from "./request-body.ts";

export interface BatchOptions {
  readonly limiter: Limiter;
  readonly access: Access;
  /** Returns the policies in force: the same object until one changes. */
  readonly policySet: () => PolicySet;
  /** Receives errors that no request caused. */
  readonly unexpected: (error: unknown) => void;
}

const MAX_CALLS = 100;
/** Enough for the longest key, even if JSON escapes each character. */
const MAX_BYTES = 524_288;

const BATCH: Shape = {
  calls: { type: "list", expected: `a list of at most ${MAX_CALLS} calls`, needed: true },
  catalogVersion: { type: "string", expected: "the version of the last catalog" },
};
const CALL: Shape = {
  method: { type: "string", expected: "the name of a method", needed: true },
  body: { type: "object", expected: "an object", needed: true },
};

interface Call {
  readonly method: string;
  readonly body: { readonly requests?: unknown } | null;
}

type Method = (body: unknown) => {
  readonly right: Right;
  readonly requests: readonly CheckRequest[];
  readonly ask: (limiter: Limiter) => Promise<unknown>;
};

function method<Read extends Requests>(
  right: Right,
  read: (body: unknown) => Read,
  ask: (limiter: Limiter, read: Read) => Promise<unknown>,
): Method {
  return (body) => {
    const input = read(body);
    return { right, requests: listOf(input), ask: (limiter) => ask(limiter, input) };
  };
}

const METHODS: Readonly<Record<string, Method>> = {
  check: method("check", readCheckBody, (limiter, request) => limiter.check(request)),
  checkAll: method("check", readBatchBody, (limiter, requests) => limiter.checkAll(requests)),
  checkEvery: method("check", readEveryBody, (limiter, { requests, ...options }) =>
    limiter.checkEvery(requests, options),
  ),
  peek: method("check", readCheckBody, (limiter, request) => limiter.peek(request)),
  reserve: method("hold", readReserveBody, (limiter, request) => limiter.reserve(request)),
  settle: method("hold", readSettleBody, (limiter, held) => limiter.settle(held, held.actual)),
  refund: method("hold", readCheckBody, (limiter, request) => limiter.refund(request)),
  acquire: method("hold", readCheckBody, (limiter, request) => limiter.acquire(request)),
  release: method("hold", readHeldBody, (limiter, permit) => limiter.release(permit)),
  extend: method("hold", readHeldBody, (limiter, permit) => limiter.extend(permit)),
  explain: method("admin", readCheckBody, (limiter, request) => limiter.explain(request)),
  reset: method("admin", readCheckBody, (limiter, request) => limiter.reset(request)),
};

export function createBatchRoute(options: BatchOptions): LimiterRoute {
  return {
    method: "POST",
    path: "/v1/batch",
    name: "batch",
    maxBytes: MAX_BYTES,
    async answer(input, caller) {
      const { calls, catalogVersion } = readBatch(input);
      const answers = await Promise.all(calls.map((call) => run(options, caller, call)));
      const catalog = catalogOf(options.policySet(), caller);
      const json = JSON.stringify(
        catalog.version === catalogVersion ? { answers } : { answers, catalog },
      );
      return { result: undefined, json, headers: undefined, denied: undefined };
    },
  };
}

function readBatch(input: unknown) {
  const { calls, catalogVersion } = readFields<{ calls: Call[]; catalogVersion?: string }>(
    input,
    [],
    BATCH,
  );
  if (calls.length > MAX_CALLS) throw requestError("calls", `at most ${MAX_CALLS}`, calls.length);
  let decisions = 0;
  for (const [index, call] of calls.entries()) {
    const requests = readFields<Call>(call, ["calls", index], CALL).body?.requests;
    decisions += Array.isArray(requests) ? Math.max(requests.length, 1) : 1;
  }
  if (decisions > MAX_BATCH)
    throw requestError("calls", `at most ${MAX_BATCH} requests in total`, decisions);
  return { calls, catalogVersion };
}

async function run({ limiter, access, unexpected }: BatchOptions, caller: Caller, call: Call) {
  try {
    if (!Object.hasOwn(METHODS, call.method)) {
      throw requestError("method", joinWords(Object.keys(METHODS)), call.method);
    }
    const { right, requests, ask } = METHODS[call.method]!(call.body);
    access.require(caller, right, requests);
    const result = await ask(limiter);
    const overrides = requests.map(({ policy = "", key }) => {
      const own = limiter.describe(policy, key);
      return own === limiter.describe(own.name) ? null : own;
    });
    return overrides.some((own) => own !== null) ? { result, overrides } : { result };
  } catch (error) {
    return { problem: problemOf(error, unexpected) };
  }
}
