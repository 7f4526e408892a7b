// A denial for people: a sentence, and a page with it for browsers.

import type { Decision } from "../../../decisions/decision.ts";
import { denialProblem, PROBLEM_HEADERS, retryAdvice } from "./problem-details.ts";

export const PAGE_HEADERS = { ...PROBLEM_HEADERS, "Content-Type": "text/html; charset=utf-8" };

/**
 * Describes a denial to a person, for example beside a form: "Too many requests. Try again in 37 seconds." A long wait
 * is rounded up to minutes, hours or days.
 * @example
 * const error = decision.allowed ? undefined : denialMessage(decision);
 */
export function denialMessage(decision: Decision): string {
  const advice = retryAdvice(decision.retryAfterMs);
  if (decision.retryAfterMs === null) return `This request is not allowed. ${advice}`;
  const reason =
    denialProblem(decision).status === 429 ? "Too many requests" : "The service is unavailable";
  return `${reason}. ${advice}`;
}

/** Whether an Accept header is that of a browser that loads a page. A client that also names JSON gets JSON. */
export function wantsPage(accept: string | null | undefined): boolean {
  return typeof accept === "string" && accept.includes("text/html") && !accept.includes("json");
}

/**
 * Returns the page of a denial. It has no styles, which a content security policy could forbid.
 * @param id of the denial in the service. It is not escaped.
 */
export function denialPage(decision: Decision, id?: string): string {
  const message = denialMessage(decision);
  return (
    '<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">' +
    `<title>${message}</title><h1>${message}</h1>${id ? `<p>${id}</p>` : ""}</html>`
  );
}

/** Returns the default answer to a denied request: a page for a browser, or else a problem document. */
export function denialAnswer(decision: Decision, accept: string | null | undefined) {
  const problem = denialProblem(decision);
  return wantsPage(accept)
    ? { status: problem.status, headers: PAGE_HEADERS, body: denialPage(decision) }
    : { status: problem.status, headers: PROBLEM_HEADERS, body: JSON.stringify(problem) };
}
