// Decides whether a model call that has failed may still be billed by its provider.

/** An error status of the provider, or any error that was thrown. The fields are those of the AI SDK and of Node. */
export interface Failure {
  readonly statusCode?: number;
  readonly responseHeaders?: Readonly<Record<string, string>>;
  readonly responseBody?: string;
  readonly code?: string;
  readonly syscall?: string;
  readonly cause?: Failure;
}

/** After these statuses, the model may have worked. */
const TIMEOUT_STATUSES = [408, 504, 524];

/** Codes and system calls of failures before the request was sent: DNS, the connection, a certificate. */
const NOT_SENT = /ENOTFOUND|EAI_AGAIN|ECONNREFUSED|connect$|CONNECT_TIMEOUT|CERT|UNABLE_TO_VERIFY/;

/** llama.cpp, Ollama and Groq answer with an error if they cannot parse the model's output, and quote that output. */
const QUOTES_OUTPUT =
  /":\s*"(?:Failed to parse input at|error parsing tool call)|"failed_generation":/;

/** Whether the provider rejected the call, or was not reached at all. */
export function isRejectedOrUnsent(failure: Failure | undefined): boolean {
  const { statusCode = 0, cause } = failure ?? {};
  if (statusCode >= 300) return !TIMEOUT_STATUSES.includes(statusCode);

  // `fetch` wraps the error of the system, and an SDK may wrap that again.
  const errors = [failure, cause, cause?.cause];
  return errors.some((error) => NOT_SENT.test(`${error?.code} ${error?.syscall}`));
}

/** Returns the body of an error if it quotes the model's output, which proves that the model has worked; else "". */
export function quotedOutput(failure: Failure | undefined): string {
  const body = String(failure?.responseBody);
  return QUOTES_OUTPUT.test(body) ? body : "";
}
