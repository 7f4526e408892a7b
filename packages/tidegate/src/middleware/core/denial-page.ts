// A denial for people: a sentence, and a page with it for browsers.

import type { Decision } from "../../decision.ts";
import { denialProblem, PROBLEM_HEADERS } from "./problem-details.ts";

export const PAGE_HEADERS = { ...PROBLEM_HEADERS, "Content-Type": "text/html; charset=utf-8" };

const UNITS = [
  ["days", 86_400],
  ["hours", 3_600],
  ["minutes", 60],
] as const;

/**
 * Describes a denial to a person, for example beside a form: "Too many requests. Try again in 37 seconds." A long wait
 * is rounded up to minutes, hours or days.
 * @example
 * const error = decision.allowed ? undefined : denialMessage(decision);
 */
export function denialMessage(decision: Decision): string {
  if (decision.retryAfterMs === null) return "This request is not allowed. Waiting does not help.";
  const reason =
    denialProblem(decision).status === 429 ? "Too many requests" : "The service is unavailable";
  const seconds = Math.max(1, Math.ceil(decision.retryAfterMs / 1_000));
  const [unit, size] = UNITS.find(([, size]) => seconds >= 2 * size) ?? ["seconds", 1];
  return `${reason}. Try again in ${Math.ceil(seconds / size)} ${seconds === 1 ? "second" : unit}.`;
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
