// A function from Request to Response, in the terms of the middleware contract.

import { decisionOf, type RateLimitOptions, type withRateLimit } from "tidegate/fetch";
import { errorBody, responseHeadersFor, seenInWeb, translator } from "./adapter.ts";
import type { ServerOptions } from "./contract-setup.ts";
import { proxyOptionsOf } from "./contract-setup.ts";

export type Handler = (request: Request, ...rest: unknown[]) => Promise<Response>;

const optionsOf = translator<RateLimitOptions>({
  request: seenInWeb,
  response: (_request, outcome) => outcome,
  answer: (_request, decision) => new Response(decision.limitName, { status: 418 }),
  pass: (_request, _decision, next) => next(),
});

/** Wraps a handler in all guards, the first one outermost. Errors are answered as the contract expects. */
export function createHandler(
  wrap: typeof withRateLimit,
  { guards, answer, trustProxy }: Required<ServerOptions>,
): Handler {
  const proxies = proxyOptionsOf(trustProxy);
  const respond: Handler = async (request) =>
    Response.json(decisionOf(request) ?? null, {
      status: await answer(seenInWeb(request)),
      headers: responseHeadersFor(seenInWeb(request)),
    });
  const guarded = guards.reduceRight<Handler>(
    (inner, guard) => wrap(inner, { ...optionsOf(guard), ...proxies }),
    respond,
  );

  return (...args) =>
    guarded(...args).catch((error) => Response.json(errorBody(error), { status: 500 }));
}
