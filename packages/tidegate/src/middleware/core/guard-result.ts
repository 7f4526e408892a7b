// The result of checking a request, and how a middleware acts on it.

import type { Decision } from "../../decisions/decision.ts";
import { show } from "../../options/problem.ts";

/**
 * - "proceed": pass the request to its handler.
 * - "gone": the client has disconnected, so the request must neither proceed nor be answered.
 * - a decision: the request is denied.
 */
export type GuardResult = "proceed" | "gone" | Decision;

/**
 * In Nest, sockets and gRPC, the application's `onDenied` overrules a denial by returning `next()`, whose result is
 * this symbol. `true` would not do, because `onDenied: (socket) => socket.emit("denied")` returns that by accident.
 */
export const PROCEED = Symbol("proceed");

/** Continues a middleware that takes a callback, as in Express and Fastify. All errors go to `next`. */
export function followResult(
  result: GuardResult | Promise<GuardResult>,
  next: (error?: Error) => void,
  deny: (decision: Decision) => unknown,
  response: { destroy(): unknown },
): void {
  // The usual case needs no promise.
  if (result === "proceed") {
    next();
    return;
  }

  Promise.resolve(result)
    .then((settled) => {
      if (settled === "proceed") return next();
      // The connection is closed already. This only tells an earlier middleware with a permit that no handler will run.
      if (settled === "gone") return response.destroy();
      return deny(settled);
    })
    .catch((error) => next(toError(error)));
}

/**
 * Wraps a thrown value that is no object. Otherwise it could let the request through: frameworks take `next(undefined)`
 * as permission to proceed, and Express also `next("route")` and `next("router")`.
 */
export function toError(thrown: unknown): Error {
  if (typeof thrown === "object" && thrown !== null) return thrown as Error;

  const message = `rateLimit() failed: ${show(thrown)} was thrown, which is not an error`;
  return new Error(message, { cause: thrown });
}
