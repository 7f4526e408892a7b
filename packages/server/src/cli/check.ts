// `tidegate check POLICY KEY`: sends one request to a running service over HTTP, and prints the result for people or as
// JSON.

import { askService, describeRefusal } from "./ask-service.ts";
import { sayBody } from "./check-answer.ts";
import { type CheckOptions, type Question, questionOf } from "./check-question.ts";
import { type Context, EXIT } from "./context.ts";
import { createPaint } from "./paint.ts";

/**
 * Sends the request. Returns 0 if it was allowed or done, 1 if it was denied or the permit or reservation has expired,
 * and 2 if the service rejected it or did not respond.
 * @param misused reports wrong options, and throws.
 */
export async function check(
  options: CheckOptions,
  context: Context,
  misused: (message: string) => never,
): Promise<number> {
  const { stdout, stderr, environment } = context;
  const fail = (message: string) => {
    stderr.write(`tidegate: ${message}\n`);
    return EXIT.unusable;
  };
  const question = questionOf(options);
  if ("wrong" in question) return misused(question.wrong);
  const response = await send(context, options.url, question);
  if ("problem" in response) return fail(response.problem);
  const { ok, body, text } = response;
  const said = ok ? sayBody(question, body, createPaint(stdout, environment)) : undefined;
  if (said === undefined) return fail(describeRefusal(response));
  stdout.write(`${options.json ? text : said.text}\n`);
  return said.code;
}

function send(context: Context, url: string, { kind, path, fields }: Question) {
  if (kind === "peek") {
    const pairs = Object.entries(fields).map(
      ([name, value]) => `${name}=${encodeURIComponent(String(value))}`,
    );
    return askService(context, url, `${path}?${pairs.join("&")}`);
  }
  const headers = { "content-type": "application/json" };
  return askService(context, url, path, { method: "POST", headers, body: JSON.stringify(fields) });
}
