// The state that all middlewares on the path of one request share.

import type { Decision } from "../../decisions/decision.ts";
import type { Limiter } from "../../limiter.ts";
import { sharedSymbol } from "../../platform/shared-by-copies.ts";
import type { Question } from "./ask-limiter.ts";
import type { MiddlewareSettings } from "./options/options.ts";
import type { DecisionHeaders } from "./response/combined-headers.ts";

/** The answer of one middleware, and its charges. */
export interface MiddlewareCheck extends DecisionHeaders {
  readonly limiter: Limiter;
  readonly questions: readonly Question[];
}

export interface Visit {
  /** Settings of the latest middleware, for `clientIp()`. */
  settings: MiddlewareSettings;
  checks: readonly MiddlewareCheck[];
  /** Set if that middleware has read the client's IP address. */
  client?: { readonly key: string; isProxy(): boolean };
}

// A property of the request, because a WeakMap with an entry for each request burdens the garbage collector.
const VISIT = sharedSymbol("visit");
type Visited = Record<symbol, Visit | undefined>;

export function visitOf(request: object): Visit | undefined {
  return (request as Visited)[VISIT];
}

export function setVisit(request: object, visit: Visit | undefined): void {
  (request as Visited)[VISIT] = visit;
}

/** Returns the decision of the last middleware that counted the request. */
export function lastDecision(request: object): Decision | undefined {
  return visitOf(request)?.checks.at(-1)?.decision;
}
