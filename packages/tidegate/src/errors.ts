// TidegateError, the only error type of Tidegate. It means misuse or a fault; a denial is a value, not an error.

import { messageOf } from "./platform/message-of.ts";
import { asRecord, hasField } from "./platform/untyped.ts";

/**
 * All causes of errors.
 * - "INVALID_OPTION": an option is wrong. The error's `field` names it.
 * - "INVALID_REQUEST": a request is wrong, such as an empty key, or does not fit its policy.
 * - "UNKNOWN_POLICY": the limiter has no policy of this name.
 * - "STORE_UNAVAILABLE": the call needs the store, which does not answer or is overloaded.
 * - "LIMITER_CLOSED": the call came after `close()`, or was still waiting in `schedule()`.
 */
export type ErrorCode =
  "INVALID_OPTION" | "INVALID_REQUEST" | "UNKNOWN_POLICY" | "STORE_UNAVAILABLE" | "LIMITER_CLOSED";

/** Place of an option or of a request's field: `["policies", "api", "limits", 0]`. */
export type FieldPath = readonly (string | number)[];

/**
 * An invalid option or field, as data. The message is built from it, and begins in one of four ways:
 * - with `expected`: "capacity must be EXPECTED"
 * - with `wrong`: "capacity WRONG"
 * - with `unknown`: 'unknown UNKNOWN "capcity" of OWNER'
 * - with `sentence`: "SENTENCE"
 *
 * It goes on with ", got GOT (REMARK); REMEDY", as far as these are given.
 * @experimental
 */
export interface FieldProblem {
  readonly path: FieldPath;
  /** The valid values, such as "a positive integer". */
  readonly expected?: string | undefined;
  /** Other words that follow the path, such as "must have unique names". */
  readonly wrong?: string | undefined;
  /** The last name of the path is unknown. This is its kind, such as "option". */
  readonly unknown?: string | undefined;
  /** Whether the value is the name of a plan that the policy lacks. */
  readonly isUnknownPlan?: boolean;
  /** The policy lets no request choose its plan, limits or billing day. */
  readonly isRejectedChoice?: boolean;
  /** The function that has an unknown option, if the path does not show its place. */
  readonly owner?: string | undefined;
  /** A message that does not start with the path. A path of several names precedes it. */
  readonly sentence?: string | undefined;
  /** The value as a short string. It never contains a password or another secret. */
  readonly got?: string | undefined;
  /** A detail, such as the part of the value that was understood. */
  readonly remark?: string | undefined;
  /** How to fix it, such as "did you mean local?". */
  readonly remedy?: string | undefined;
}

/** Marks the errors of every copy of the library in a process. */
const BRAND = Symbol.for("tidegate.error");

/**
 * An error with a `code` from a closed list. If it is `transient`, a retry may succeed.
 * @example
 * try {
 *   await limiter.reset({ policy: "api", key: "user:42" });
 * } catch (error) {
 *   if (!(error instanceof TidegateError && error.code === "STORE_UNAVAILABLE")) throw error;
 * }
 */
export class TidegateError extends Error {
  /** The cause. Test it instead of the message. */
  readonly code: ErrorCode;
  /** True for "STORE_UNAVAILABLE" only. */
  readonly transient: boolean;
  /** Name of the option or request field at fault, e.g. "cost" or "policies.api.limits[0]". */
  readonly field: string | undefined;
  /**
   * The parts of the message. Every error with a `field` has them.
   * @experimental
   */
  readonly problem: FieldProblem | undefined;

  constructor(
    code: ErrorCode,
    message: string,
    details: { field?: string | undefined; problem?: FieldProblem; cause?: unknown } = {},
  ) {
    const { field, problem, cause } = details;
    super(message, cause === undefined ? undefined : { cause });
    this.name = "TidegateError";
    this.code = code;
    this.transient = code === "STORE_UNAVAILABLE";

    // A bare `field` is short for a problem whose sentence is the whole message.
    this.problem = field === undefined ? problem : { path: [field], sentence: message };
    this.field = this.problem && formatPath(this.problem.path);
    Object.defineProperty(this, BRAND, { value: true });
  }

  /**
   * Lets `instanceof` recognise the errors of another copy of the library, such as those of a store.
   * @internal
   */
  static override [Symbol.hasInstance](this: object, value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: a subclass inherits this method, and needs the usual test.
    if (this !== TidegateError) return Function.prototype[Symbol.hasInstance].call(this, value);
    return hasField(value, BRAND);
  }
}

/** A longer name in brackets is cut off. */
const MAX_NAME_LENGTH = 80;

/** Formats a path as in JavaScript: `policies.api.limits[0]`. */
export function formatPath(path: FieldPath): string {
  const segments = path.map((name, index) => {
    if (typeof name === "number") return `[${name}]`;
    if (index === 0) return name;

    const isPlainName = /^[\w.-]+$/.test(name);
    return isPlainName ? `.${name}` : `[${JSON.stringify(name.slice(0, MAX_NAME_LENGTH))}]`;
  });
  return segments.join("");
}

// The failures of stores. All have the code STORE_UNAVAILABLE.

/**
 * The error of a call that is shed because of overload. A check that gets it is denied, whatever the policy's
 * `onStoreFailure` is. It is created once, because a stack trace takes longer than a decision.
 */
export const OVERLOADED = /* @__PURE__ */ new TidegateError(
  "STORE_UNAVAILABLE",
  "overloaded: calls are arriving faster than they can be answered; try again in 1 s",
);

/** Like OVERLOADED, for a call that the store has sent to its server, where it may have run. */
export const OVERLOADED_AFTER_SENDING = /* @__PURE__ */ new TidegateError(
  "STORE_UNAVAILABLE",
  "overloaded: the database has not confirmed a write",
);

/** The store could not begin a call in time, as on a locked row. It has done nothing, so the call may queue again. */
export const POSTPONED = /* @__PURE__ */ new TidegateError(
  "STORE_UNAVAILABLE",
  "the store is busy; try again",
);

/** The call reached the store after its timeout, as after a pause of Redis, and the store has done nothing. */
export const ARRIVED_LATE = /* @__PURE__ */ new TidegateError(
  "STORE_UNAVAILABLE",
  "the call reached the store after its timeout, and was not carried out",
);

/** The message for a change that finds no room in the memory store, such as the block of a new key. */
export const MEMORY_FULL = "memory is full of rate-limited keys; raise maxBytes";

/** The store answered, but a key is damaged or stays locked. That is no outage for other keys, so no circuit opens. */
export class KeyUnavailableError extends TidegateError {
  constructor(message: string, cause?: unknown) {
    super("STORE_UNAVAILABLE", message, { cause });
  }
}

/** The errors of calls that the store has certainly not run. Copies of the library in a process share the symbol. */
const NOT_RUN = Symbol.for("tidegate.notRun");

/** Marks an error, which must belong only to calls that have changed nothing in the store. Returns the same error. */
export function markNotRun<Failure>(error: Failure): Failure {
  return Object.defineProperty(error, NOT_RUN, { value: true });
}

/** Like markNotRun(), for an error that calls which may have run can have too. */
export function copyAsNotRun(error: TidegateError): TidegateError {
  return markNotRun(unavailable(error.message, reasonOf(error), error.cause));
}

/** Whether a call that has failed with this error is certain to have changed nothing, unlike one that timed out. */
export function wasNotRun(error: unknown): boolean {
  return error === ARRIVED_LATE || hasField(error, NOT_RUN) || error instanceof KeyUnavailableError;
}

/** An error with the code STORE_UNAVAILABLE. */
interface StoreError extends TidegateError {
  /** The message without the name of the store. It is not enumerable, so that logs do not show the same text twice. */
  readonly reason?: string;
}

/**
 * Creates the error of a store.
 * @param message names the store: "Redis gave no answer: the connection is closed".
 * @param reason the same without the store, for reasonOf(): "the connection is closed".
 */
export function unavailable(message: string, reason: string, cause?: unknown): TidegateError {
  const error = new TidegateError("STORE_UNAVAILABLE", message, { cause });
  return Object.defineProperty(error, "reason", { value: reason });
}

/** Returns why a store has failed, for a sentence that already names the store. */
export function reasonOf(error: unknown): string {
  const reason = isUnavailable(error) ? (error as StoreError).reason : undefined;
  return reason || messageOf(error);
}

/** Whether the error means that the store did not answer. */
export function isUnavailable(error: unknown): error is TidegateError {
  return error instanceof TidegateError && error.code === "STORE_UNAVAILABLE";
}

/**
 * Whether an attempt to connect has timed out, also if Node then tried other addresses of the host in vain. The server
 * may be healthy: a process that was busy sees its timeout before it sees that the server has accepted it.
 */
export function isConnectTimeout(error: unknown): boolean {
  const { errors, syscall, code } = asRecord(error);
  if (Array.isArray(errors)) return errors.some(isConnectTimeout);
  // The fetch of Node 26 reports such a timeout with an error of its own.
  if (code === "UND_ERR_CONNECT_TIMEOUT") return true;
  return syscall === "connect" && code === "ETIMEDOUT";
}

/**
 * Whether an error of Tidegate's own code is a programming error. It must reach the caller as it is: as an outage, it
 * would switch the limits off and blame the store. An error with a `code` is none: that is how Node rejects input.
 */
export function isBug(error: unknown): boolean {
  return (error instanceof TypeError || error instanceof ReferenceError) && !("code" in error);
}
