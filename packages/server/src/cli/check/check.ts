// `tidegate check POLICY KEY`: sends one request to a running service over HTTP, and prints the result for people or as
// JSON.

import type { Cost } from "tidegate";
import { askService, refusalError } from "../ask-service.ts";
import type { Context } from "../context.ts";
import { createPaint } from "../paint.ts";
import { sayBody } from "./check-answer.ts";

/** The arguments and options of `tidegate check`. */
export interface CheckArguments {
  /** Empty for the default policy. */
  readonly policy: string;
  readonly key: string;
  readonly cost?: Cost;
  readonly plan?: string;
  readonly priority?: string;
  /** Return the decision without taking units. */
  readonly peek?: boolean;
  readonly url: string;
  readonly json?: boolean;
}

/**
 * Sends the request. Returns 0 if it was allowed, and 1 if it was denied.
 * @throws CommandError if the service rejected it or did not respond.
 */
export async function check(options: CheckArguments, context: Context): Promise<number> {
  const { stdout, environment } = context;
  const { policy, key, cost, plan, priority, peek } = options;
  const response = await askService(context, options.url, peek ? "/v1/peek" : "/v1/check", {
    method: "POST",
    json: { policy: policy || undefined, key, cost, plan, priority },
  });
  const { ok, body, text } = response;
  const said = ok ? sayBody({ cost, peek }, body, createPaint(stdout, environment)) : undefined;
  if (said === undefined) throw refusalError(response);
  stdout.write(`${options.json ? text : said.text}\n`);
  return said.code;
}
