// The entry point "tidegate/fetch": limits any function from Request to Response: a handler, or an outgoing fetch.

export type { KeyFunction } from "./middleware/core/options/options.ts";
export type { OwnLimiter, RequestLimit, ShortForm } from "./middleware/core/options/short-form.ts";
export type { WebOutcome } from "./middleware/core/web/web-exchange.ts";
export { clientIp, decisionOf, type RateLimitOptions } from "./middleware/core/web/web-handler.ts";
export { limitRequests, withRateLimit } from "./middleware/fetch.ts";
export type { AnyFetch } from "./outgoing/fetch-arguments.ts";
export { limitFetch } from "./outgoing/limit-fetch.ts";
export type { LimitFetchOptions } from "./outgoing/options.ts";
export type { ApiQuota } from "./outgoing/pauses/stated-quota.ts";
