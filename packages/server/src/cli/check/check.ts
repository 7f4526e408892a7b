// `tidegate check POLICY KEY`: sends one request to a running service over HTTP, and prints the result for people or as
// JSON.

import { askService, refusalError } from "../ask-service.ts";
import type { Context } from "../context.ts";
import { createPaint } from "../paint.ts";
import { sayBody } from "./check-answer.ts";
import { type CheckArguments, questionOf } from "./check-question.ts";

/**
 * Sends the request. Returns 0 if it was allowed, and 1 if it was denied.
 * @throws CommandError if the service rejected it or did not respond.
 */
export async function check(options: CheckArguments, context: Context): Promise<number> {
  const { stdout, environment } = context;
  const question = questionOf(options);
  const response = await askService(context, options.url, question.path, {
    method: "POST",
    json: question.fields,
  });
  const { ok, body, text } = response;
  const said = ok ? sayBody(question, body, createPaint(stdout, environment)) : undefined;
  if (said === undefined) throw refusalError(response);
  stdout.write(`${options.json ? text : said.text}\n`);
  return said.code;
}
