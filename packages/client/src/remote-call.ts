// A call of the service as the client's methods describe it, and the conversions on its way out and back.

import { type Decision, type Held, type Limiter, TidegateError } from "tidegate";
import { holdsPermits, type QueueHints } from "tidegate/internal";
import { LOST_ANSWER, NOT_RUN } from "./network/batches.ts";
import type { QueuedCall } from "./network/queued-calls.ts";
import type { BatchAnswer, ServiceProblem } from "./protocol.ts";
import { listIn, type RequestsBody } from "./request-bodies.ts";

/** A symbol, so that the URL survives a copy of a reservation, but stays out of its JSON. */
const GRANTED_BY = Symbol("origin");

/** A reservation with the URL of the endpoint that granted it. It is undefined for the client's first endpoint. */
type GrantedHeld = Held & { [GRANTED_BY]?: string | undefined };

/** A call of the method with this name. */
export interface RemoteCall {
  readonly method: keyof Limiter | "hasPlainAccounts";
  readonly body: RequestsBody;
}

/** By request: a denial because of overload, or the one that a peek at another endpoint has found. */
export type RequestDenials = readonly (Decision | undefined)[];

/** The call was sent, and no answer will arrive. */
export const LOST = Symbol("lost");

/** The late result of a call. Undefined if the service has certainly not carried it out. */
export type Sequel<Result> = Result | typeof LOST | undefined;

export interface CallHandlers<Result> extends QueueHints {
  /** Decides without the service. Without it, the call rejects with STORE_UNAVAILABLE. */
  readonly fallback?: (denials: RequestDenials) => Promise<Result>;
  /** Makes a change in the client's memory, if the service is unavailable and the policy's fallback is "local". */
  readonly local?: () => Promise<Result>;
  /** Runs if one of those two has answered, as soon as it is known what has become of the call at the service. */
  readonly reconcile?: (ofFallback: Result, ofService: Sequel<Result>, askedAtMs: number) => void;
  /** The reservation that the call changes. The node that granted it may be the only one that has its permits. */
  readonly held?: GrantedHeld;
}

export function toQueuedCall<Result>(
  call: RemoteCall,
  { fallback, held, maxQueueMs }: CallHandlers<Result>,
  late: QueuedCall["late"],
): QueuedCall {
  return {
    payload: call,
    requests: listIn(call.body),
    // Calls that ask for a decision have a fallback. The others count as changes, and do not wait behind checks.
    isChange: fallback === undefined,
    isUrgent: call.method === "extend" || (held !== undefined && holdsPermits(held)),
    url: held?.[GRANTED_BY],
    late,
    maxQueueMs,
    isPosted: false,
  };
}

/** Calls `reconcile` once it has both results of a call, in whichever order they arrive. */
export class Reconciliation<Result> {
  readonly #reconcile: CallHandlers<Result>["reconcile"];
  readonly #askedAtMs: number;
  #ofFallback: { readonly result: Result; readonly onDone: () => void } | undefined;
  #ofService: BatchAnswer | undefined;

  constructor({ reconcile }: CallHandlers<Result>, askedAtMs: number) {
    this.#reconcile = reconcile;
    this.#askedAtMs = askedAtMs;
  }

  /** Resolves when `reconcile` has run. */
  recordFallback(result: Result): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#ofFallback = { result, onDone: resolve };
    this.#runIfComplete();
    return promise;
  }

  readonly recordService = (answer: BatchAnswer): void => {
    if (this.#ofService !== undefined) return;
    this.#ofService = answer;
    this.#runIfComplete();
  };

  #runIfComplete(): void {
    const answer = this.#ofService;
    if (this.#ofFallback === undefined || answer === undefined) return;

    // The result of a reset is empty.
    const hasRun = answer !== NOT_RUN && answer.problem === undefined;
    const result = hasRun ? ((answer.result ?? null) as Result) : undefined;
    this.#reconcile?.(
      this.#ofFallback.result,
      answer === LOST_ANSWER ? LOST : result,
      this.#askedAtMs,
    );
    this.#ofFallback.onDone();
  }
}

/** Returns the result of an answer, with what JSON cannot carry. It is completed in place, to save a copy per call. */
export function readResult({ method }: RemoteCall, { result, url }: BatchAnswer): unknown {
  if (method === "reserve") {
    const reservation = result as GrantedHeld;
    reservation[GRANTED_BY] = url;
  }

  // After the denial of a list, the parts that were not decided are null in JSON.
  if (hasParts(result)) {
    for (const [index, part] of result.parts.entries()) result.parts[index] = part ?? undefined;
  }
  return result;
}

/** Whether the service has granted a reservation. After a trip through JSON, only its `source` can show that. */
export function isFromService(held: Held): boolean {
  const { source = "fallback" } = held as Partial<Decision>;
  return GRANTED_BY in held || (source !== "fallback" && source !== "fail-open");
}

function hasParts(result: unknown): result is { parts: unknown[] } {
  if (typeof result !== "object" || result === null) return false;
  return "parts" in result && Array.isArray(result.parts);
}

export function toTidegateError({ status, detail, field }: ServiceProblem): TidegateError {
  if (status >= 500) return new TidegateError("STORE_UNAVAILABLE", detail, { field });
  if (status === 404) return new TidegateError("UNKNOWN_POLICY", detail, { field });
  return new TidegateError("INVALID_REQUEST", detail, { field });
}
