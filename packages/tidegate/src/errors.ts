// TidegateError, the only error type of Tidegate. It means misuse or a fault; a denial is a value, not an error.

/**
 * All causes of errors.
 * - "INVALID_OPTION": an option is wrong. The error's `field` names it.
 * - "INVALID_REQUEST": a request is wrong, such as an empty key, or does not fit its policy.
 * - "UNKNOWN_POLICY": the limiter has no policy of this name.
 * - "STORE_UNAVAILABLE": the call needs the store, which does not answer or is overloaded.
 * - "LIMITER_CLOSED": the call came after `close()`.
 */
export type ErrorCode =
  | "INVALID_OPTION"
  | "INVALID_REQUEST"
  | "UNKNOWN_POLICY"
  | "STORE_UNAVAILABLE"
  | "LIMITER_CLOSED";

/** An error with a `code` from a closed list. If it is `transient`, a retry may succeed. */
export class TidegateError extends Error {
  /** The cause. Test it instead of the message. */
  readonly code: ErrorCode;
  /** True for "STORE_UNAVAILABLE" only. */
  readonly transient: boolean;
  /** Name of the option or request field at fault, e.g. "cost" or "policies.api.limits[0]". */
  readonly field: string | undefined;

  constructor(code: ErrorCode, message: string, details: { field?: string; cause?: unknown } = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.name = "TidegateError";
    this.code = code;
    this.transient = code === "STORE_UNAVAILABLE";
    this.field = details.field;
  }
}

/**
 * The error of a call that is shed. A check that gets it is denied, whatever the policy's `onStoreFailure` is. Created
 * once, because a stack trace takes longer than a decision.
 */
export const OVERLOADED = /* @__PURE__ */ new TidegateError(
  "STORE_UNAVAILABLE",
  "overloaded: more calls arrive than can be answered within their deadline; try again in 1 s",
);

/** Creates the error for an option whose value must not be shown, or is not the problem. Else use optionError(). */
export function invalidOption(field: string, message: string, cause?: unknown): TidegateError {
  return new TidegateError("INVALID_OPTION", message, { field, cause });
}

/** Returns the message of an error, or the text of any other value that was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Whether the error means that the store did not answer. */
export function isUnavailable(error: unknown): error is TidegateError {
  return error instanceof TidegateError && error.code === "STORE_UNAVAILABLE";
}
