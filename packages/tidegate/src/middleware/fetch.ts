// Limits any handler from Request to Response, on any runtime.

import { requireFunction } from "../options/options.ts";
import {
  type OwnLimiter,
  type ShortForm,
  toLongForm,
  withOwnLimiter,
} from "./core/options/short-form.ts";
import { WEB } from "./core/web/web-framework.ts";
import { limitHandler, type RateLimitOptions } from "./core/web/web-handler.ts";

/**
 * Returns a handler that limits its requests and adds the headers to its responses. Call it once, at start. A denial is
 * a 429 or 503; errors reject the promise. Further arguments reach the handler unchanged.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * export default { fetch: withRateLimit(() => new Response("Hello"), { limiter, policy: "api" }) };
 */
export function withRateLimit<Name extends string, Input extends Request, Rest extends unknown[]>(
  handler: (request: Input, ...rest: Rest) => Response | Promise<Response>,
  options: RateLimitOptions<Name, Input, Rest>,
): (request: Input, ...rest: Rest) => Promise<Response> {
  requireFunction("handler", handler);
  return limitHandler<Input, Rest>(async (request, rest) => handler(request, ...rest), options);
}

/**
 * The short form of `withRateLimit()`: allows each caller `limit` requests in a sliding `window`, with a limiter of its
 * own. Call it once, at start. It counts in memory, so on a serverless host, pass a `store` and a `name`.
 * The result also has that `limiter` and its `policy`, for example to reset a key.
 * @throws TidegateError INVALID_OPTION with the option's name.
 * @example
 * export default { fetch: limitRequests(() => new Response("Hello"), { limit: 100, window: "1m" }) };
 */
export function limitRequests<Input extends Request, Rest extends unknown[]>(
  handler: (request: Input, ...rest: Rest) => Response | Promise<Response>,
  options: ShortForm<RateLimitOptions<string, Input, Rest>>,
): ((request: Input, ...rest: Rest) => Promise<Response>) & OwnLimiter<Request> {
  requireFunction("handler", handler);
  const longForm = toLongForm(options, WEB.extraOptions);
  return withOwnLimiter(withRateLimit(handler, longForm), longForm);
}
