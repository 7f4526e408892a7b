// Tells overload of a backend from other ends of work. If unrelated errors counted, 4 % of them would close a limit.

import type { WorkOutcome } from "./arithmetic.ts";

/** All values of `outcome`. */
export const OUTCOMES: readonly WorkOutcome[] = ["success", "overload", "other"];

const HTTP_OVERLOAD: readonly unknown[] = [429, 503, 504, 529];
/** DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED and UNAVAILABLE. */
const GRPC_OVERLOAD: readonly unknown[] = [4, 8, 14];

/**
 * Returns the outcome of an HTTP status: "overload" for 429, 503, 504 and 529, "other" for other errors.
 * @example
 * const { status } = await fetch(url);
 * await limiter.settle(reservation, undefined, { outcome: outcomeOfStatus(status) });
 * @experimental
 */
export function outcomeOfStatus(status: number): WorkOutcome {
  if (HTTP_OVERLOAD.includes(status)) return "overload";
  return status < 400 ? "success" : "other";
}

/**
 * Returns "overload" if an error or its cause is a timeout, or has such an HTTP or gRPC status; else "other".
 * @example
 * const outcome = await fetch(url).then(({ status }) => outcomeOfStatus(status), outcomeOfError);
 * await limiter.settle(reservation, undefined, { outcome });
 * @experimental
 */
export function outcomeOfError(error: unknown): WorkOutcome {
  for (
    let current = Object(error), depth = 0;
    depth < 4;
    current = Object(current.cause), depth += 1
  ) {
    const status = current.status ?? current.statusCode ?? current.response?.status;
    // A DOMException has numeric codes too.
    const isGrpc = "details" in current && GRPC_OVERLOAD.includes(current.code);
    const names = [current.name, current.code, current.constructor?.name].filter(
      (n) => typeof n === "string",
    );
    if (isGrpc || /timed?out|ECONNABORTED/i.test(names.join()) || HTTP_OVERLOAD.includes(status))
      return "overload";
  }
  return "other";
}

/** Returns the outcome of work that has returned: that of its status if the value is an HTTP response. */
export function outcomeOfValue(value: unknown): WorkOutcome {
  const { headers, statusCode, status = statusCode } = Object(value);
  return headers && typeof status === "number" ? outcomeOfStatus(status) : "success";
}
