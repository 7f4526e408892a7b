// Calls that get no answer: those that the budget denies, and those that fail at the provider.

import type { Decision } from "../../decisions/decision.ts";
import { denialProblem } from "../../middleware/core/response/problem-details.ts";
import { MAX_WAIT_MS } from "../../options/duration.ts";

/** For a longer wait, OpenAI's client and the AI SDK retry at once, and Anthropic's sleeps for up to 24 days. */
const RETRY_BELOW_MS = 60_000;
const TYPES = {
  400: "invalid_request_error",
  429: "rate_limit_error",
  500: "api_error",
  503: "api_error",
};

/** The AI SDK recognises its APICallError by these marks, so this needs no import. */
const MARKS = {
  [Symbol.for("vercel.ai.error")]: true,
  [Symbol.for("vercel.ai.error.AI_APICallError")]: true,
};

/** A denial, as an APICallError of the AI SDK. Its body has the fields of both OpenAI's and Anthropic's errors. */
export class DeniedCall extends Error {
  override readonly name = "AI_APICallError";
  readonly statusCode: number;
  readonly isRetryable: boolean;
  readonly responseHeaders: Record<string, string>;
  readonly responseBody: string;

  constructor(
    status: keyof typeof TYPES,
    message: string,
    retryAfterMs: number | null,
    cause?: unknown,
  ) {
    super(message, cause === undefined ? undefined : { cause });
    Object.assign(this, MARKS);
    const waitMs = Math.min(retryAfterMs ?? 0, MAX_WAIT_MS);
    this.statusCode = status;
    this.isRetryable = retryAfterMs !== null && waitMs < RETRY_BELOW_MS;
    this.responseHeaders = {
      "content-type": "application/json",
      "x-should-retry": String(this.isRetryable),
      ...(waitMs > 0 && {
        "retry-after-ms": `${waitMs}`,
        "retry-after": `${Math.ceil(waitMs / 1_000)}`,
      }),
    };
    const code = status === 429 ? "rate_limit_exceeded" : null;
    this.responseBody = JSON.stringify({
      type: "error",
      error: { type: TYPES[status], message, code, param: null },
    });
  }

  /** Ollama's clients expect the message alone as the error. */
  toResponse(isOllama = false): Response {
    return new Response(isOllama ? JSON.stringify({ error: this.message }) : this.responseBody, {
      status: this.statusCode,
      headers: this.responseHeaders,
    });
  }
}

export function describeDeniedCall(decision: Decision): DeniedCall {
  const { status, detail } = denialProblem(decision);
  return new DeniedCall(status, detail, decision.retryAfterMs);
}

/** An error status of the provider, or any error that was thrown. */
export interface Failure {
  readonly statusCode?: number;
  readonly responseHeaders?: Readonly<Record<string, string>>;
  readonly responseBody?: string;
  readonly code?: string;
  readonly syscall?: string;
  readonly cause?: Failure;
}

/** After these statuses, the model may have worked. */
const TIMEOUTS = [408, 504, 524];
/** Codes and system calls of failures before the request: DNS, the connection, a certificate. */
const NOT_SENT = /ENOTFOUND|EAI_AGAIN|ECONNREFUSED|connect$|CONNECT_TIMEOUT|CERT|UNABLE_TO_VERIFY/;
/** llama.cpp, Ollama and Groq answer with an error if they cannot parse the model's output, and quote that output. */
const WITH_OUTPUT =
  /":\s*"(?:Failed to parse input at|error parsing tool call)|"failed_generation":/;

/** Returns the body of an error that has the model's output; otherwise "". */
export function outputIn(failure: Failure | undefined): string {
  const body = `${failure?.responseBody}`;
  return WITH_OUTPUT.test(body) ? body : "";
}

/** Whether the provider rejected the call, or was not reached. */
export function isFree(failure: Failure | undefined): boolean {
  const { statusCode = 0, cause } = failure ?? {};
  if (statusCode >= 300) return !TIMEOUTS.includes(statusCode);
  return [failure, cause, cause?.cause].some((error) =>
    NOT_SENT.test(`${error?.code} ${error?.syscall}`),
  );
}
