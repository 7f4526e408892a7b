// The error of a batch of calls that no endpoint has answered.

import { type CheckRequest, TidegateError } from "tidegate";
import { fieldsOf } from "tidegate/internal";
import type { BatchAnswer } from "../protocol.ts";

export interface CallSender {
  send(call: object, requestCount: number): Promise<BatchAnswer>;
}

export class UnavailableError extends TidegateError {
  /** The endpoints that the batch has not tried, with the rest of its timeout. */
  readonly #untried: CallSender | undefined;

  constructor(reasons: readonly string[], untried?: CallSender) {
    super("STORE_UNAVAILABLE", `the service is unavailable (${reasons.join("; ")})`);
    this.#untried = untried;
  }

  /** Sends a peek to the endpoints that the batch has not tried. Returns undefined if none answers in time. */
  async peek(request: CheckRequest): Promise<BatchAnswer | undefined> {
    return this.#untried
      ?.send({ method: "peek", body: fieldsOf(request) }, 1)
      .catch(() => undefined);
  }
}
