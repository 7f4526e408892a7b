// The error for a model call that we do not send, usually because its budget is used up. It imitates the errors of the
// providers, so that their SDKs show its message and retry at the right time.

import type { Decision } from "../../decisions/decision.ts";
import { denialProblem } from "../../decisions/problem-details.ts";
import { MAX_WAIT_MS } from "../../options/duration.ts";

/**
 * Only a shorter wait is marked as retryable. For a longer one, OpenAI's client and the AI SDK would retry at once, and
 * Anthropic's would sleep for up to 24 days.
 */
const RETRY_BELOW_MS = 60_000;

const ERROR_TYPE_BY_STATUS = {
  400: "invalid_request_error",
  429: "rate_limit_error",
  500: "api_error",
  503: "api_error",
};

/** The AI SDK recognises its APICallError by these symbols, so we need not import its class. */
const AI_SDK_MARKERS = {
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

  /** @param retryAfterMs null if no wait helps. */
  constructor(
    status: keyof typeof ERROR_TYPE_BY_STATUS,
    message: string,
    retryAfterMs: number | null,
    cause?: unknown,
  ) {
    super(message, cause === undefined ? undefined : { cause });
    Object.assign(this, AI_SDK_MARKERS);

    const waitMs = Math.min(retryAfterMs ?? 0, MAX_WAIT_MS);
    this.statusCode = status;
    this.isRetryable = retryAfterMs !== null && waitMs < RETRY_BELOW_MS;

    this.responseHeaders = buildHeaders({ waitMs, isRetryable: this.isRetryable });

    const code = status === 429 ? "rate_limit_exceeded" : null;
    const error = { type: ERROR_TYPE_BY_STATUS[status], message, code, param: null };
    this.responseBody = JSON.stringify({ type: "error", error });
  }

  /** Returns the error as an HTTP response. Ollama's clients expect only the message in its body. */
  toResponse({ isOllama }: { readonly isOllama?: boolean }): Response {
    const body = isOllama ? JSON.stringify({ error: this.message }) : this.responseBody;
    return new Response(body, { status: this.statusCode, headers: this.responseHeaders });
  }
}

function buildHeaders({ waitMs, isRetryable }: { waitMs: number; isRetryable: boolean }) {
  const headers: Record<string, string> = {
    "content-type": "application/json",
    "x-should-retry": String(isRetryable),
  };
  if (waitMs > 0) {
    headers["retry-after-ms"] = String(waitMs);
    headers["retry-after"] = String(Math.ceil(waitMs / 1_000));
  }
  return headers;
}

/** Converts a denial of the limiter. */
export function toDeniedCall(decision: Decision): DeniedCall {
  const { status, detail } = denialProblem(decision);
  return new DeniedCall(status, detail, decision.retryAfterMs);
}
