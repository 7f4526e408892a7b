// The interface between the shared logic of all middlewares (guard.ts, decider.ts) and one framework, such as Express.

import type { Decision } from "../../decisions/decision.ts";
import type { Exchange } from "./exchange.ts";
import type { RateLimitHeaders } from "./response/rate-limit-headers.ts";

/** Reads and writes the request and response objects of one framework. */
export interface Framework<Request, Response> {
  /** Names of the options that its middleware accepts besides the common ones. */
  readonly extraOptions: readonly string[];

  /**
   * Whether the requests are messages of a socket, which arrive in bursts. If the store is busy, they may wait for it
   * longer than HTTP requests, and they are still handled if the socket closes in the meantime.
   */
  readonly isBursty?: boolean;

  /** Returns the default key, which is derived from the client's IP address. */
  clientIp(request: Request): string;

  /** Returns an object that reports the end of the request. It is called only if something depends on that end. */
  exchange(request: Request, response: Response): Exchange;

  /** Makes the decision available to the application's handler, and sets the headers of the response. */
  publish?(
    request: Request,
    response: Response,
    decision: Decision,
    headers: RateLimitHeaders,
  ): void;

  /**
   * Returns a string that is equal for identical requests, or undefined for a mocked request. It must contain all data
   * by which an application could choose a middleware. misuse.ts detects middlewares created per request with it.
   */
  readonly fingerprint?: (request: Request) => string | undefined;
}
