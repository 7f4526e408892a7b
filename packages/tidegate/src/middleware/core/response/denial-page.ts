// The default answer to a denied request. A browser gets a small HTML page with one message, and any other client gets
// a problem document in JSON (RFC 9457).

import type { Decision } from "../../../decisions/decision.ts";
import { denialProblem, PROBLEM_HEADERS, retryAdvice } from "../../../decisions/problem-details.ts";

export const PAGE_HEADERS = { ...PROBLEM_HEADERS, "Content-Type": "text/html; charset=utf-8" };

interface DenialAnswer {
  readonly status: 429 | 503;
  readonly headers: typeof PROBLEM_HEADERS;
  readonly body: string;
}

/** Returns the page or the problem document, depending on the request's Accept header. */
export function denialAnswer(decision: Decision, accept: string | null | undefined): DenialAnswer {
  const problem = denialProblem(decision);
  return wantsPage(accept)
    ? { status: problem.status, headers: PAGE_HEADERS, body: denialPage(decision) }
    : { status: problem.status, headers: PROBLEM_HEADERS, body: JSON.stringify(problem) };
}

/**
 * Describes a denial to a person, for example beside a form: "Too many requests. Try again in 37 seconds." A long wait
 * is rounded up to minutes, hours or days. From two hours on, the message begins with "Quota exceeded."
 * @example
 * const error = decision.allowed ? undefined : denialMessage(decision);
 */
export function denialMessage(decision: Decision): string {
  const advice = retryAdvice(decision.retryAfterMs);
  if (decision.retryAfterMs === null) return `This request is not allowed. ${advice}`;

  const { status, detail } = denialProblem(decision);
  return status === 429 ? detail : `The service is unavailable. ${advice}`;
}

/** Whether an Accept header is that of a browser that loads a page. A client that also names JSON gets JSON. */
export function wantsPage(accept: string | null | undefined): boolean {
  return typeof accept === "string" && accept.includes("text/html") && !accept.includes("json");
}

/**
 * Returns the page of a denial. It has no styles, which a content security policy could forbid.
 * @param id identifies the denial in the Tidegate service. It is not escaped, so it must not come from a client.
 */
export function denialPage(decision: Decision, id?: string): string {
  const message = denialMessage(decision);
  return (
    '<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">' +
    `<title>${message}</title><h1>${message}</h1>${id ? `<p>${id}</p>` : ""}</html>`
  );
}
