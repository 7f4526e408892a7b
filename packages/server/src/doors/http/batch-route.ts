// POST /v1/batch, the route of tidegate-client: several calls of the limiter in one request, each with its own result
// or problem. The response also has the policies, which a client needs for headers and for its fallback.

import { joinWords, requestError } from "tidegate/validation";
import type { Caller } from "../../access/caller.ts";
import { problemOf } from "../../base/problem.ts";
import {
  CALLS,
  type CallInput,
  MAX_BATCH,
  requestsOf,
  runCall,
  type ServiceCall,
} from "../../calls/calls.ts";
import type { DoorContext } from "../door.ts";
import { catalogOf } from "./catalog.ts";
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

interface BatchItem {
  readonly method: string;
  readonly body: { readonly requests?: unknown } | null;
}

function method<Input extends CallInput>(
  read: (body: unknown) => Input,
  call: ServiceCall<Input, Promise<unknown>>,
) {
  return async (context: DoorContext, caller: Caller, body: unknown) => {
    const input = read(body);
    return { result: await runCall(context, caller, call, input), requests: requestsOf(input) };
  };
}

const METHODS: Readonly<Record<string, ReturnType<typeof method>>> = {
  check: method(readCheckBody, CALLS.check),
  checkAll: method(readBatchBody, CALLS.checkAll),
  checkEvery: method(readEveryBody, CALLS.checkEvery),
  peek: method(readCheckBody, CALLS.peek),
  reserve: method(readReserveBody, CALLS.reserve),
  settle: method(readSettleBody, CALLS.settle),
  refund: method(readCheckBody, CALLS.refund),
  acquire: method(readCheckBody, CALLS.acquire),
  release: method(readHeldBody, CALLS.release),
  extend: method(readHeldBody, CALLS.extend),
  explain: method(readCheckBody, CALLS.explain),
  reset: method(readCheckBody, CALLS.reset),
};

export function createBatchRoute(options: DoorContext): LimiterRoute {
  return {
    method: "POST",
    path: "/v1/batch",
    name: "batch",
    maxBytes: MAX_BYTES,
    async answer(input, caller) {
      const { calls, catalogVersion } = readBatch(input);
      const answers = await Promise.all(calls.map((call) => run(options, caller, call)));
      const catalog = catalogOf(options.node.control.policies.inForce, caller);
      const json = JSON.stringify(
        catalog.version === catalogVersion ? { answers } : { answers, catalog },
      );
      return { result: undefined, json, headers: undefined, denied: undefined };
    },
  };
}

function readBatch(input: unknown) {
  const { calls, catalogVersion } = readFields<{ calls: BatchItem[]; catalogVersion?: string }>(
    input,
    [],
    BATCH,
  );
  if (calls.length > MAX_CALLS) throw requestError("calls", `at most ${MAX_CALLS}`, calls.length);
  let decisions = 0;
  for (const [index, call] of calls.entries()) {
    const requests = readFields<BatchItem>(call, ["calls", index], CALL).body?.requests;
    decisions += Array.isArray(requests) ? Math.max(requests.length, 1) : 1;
  }
  if (decisions > MAX_BATCH)
    throw requestError("calls", `at most ${MAX_BATCH} requests in total`, decisions);
  return { calls, catalogVersion };
}

async function run(context: DoorContext, caller: Caller, call: BatchItem) {
  const { limiter, unexpected } = context;
  try {
    if (!Object.hasOwn(METHODS, call.method)) {
      throw requestError("method", joinWords(Object.keys(METHODS)), call.method);
    }
    const { result, requests } = await METHODS[call.method]!(context, caller, call.body);
    const overrides = requests.map(({ policy = "", key }) => {
      const own = limiter.describe(policy, key);
      return own === limiter.describe(own.name) ? null : own;
    });
    return overrides.some((own) => own !== null) ? { result, overrides } : { result };
  } catch (error) {
    return { problem: problemOf(error, unexpected).details };
  }
}
