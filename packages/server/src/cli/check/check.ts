// `tidegate check POLICY KEY`: sends one request to a running service over HTTP, and prints the result for people or as
// JSON.

import type { Cost } from "tidegate";
import { askService, rejectionError } from "../ask-service.ts";
import { type Context, EXIT } from "../context.ts";
import { describeDecision, isDecision } from "./check-answer.ts";

/** The arguments and options of `tidegate check`. */
export interface CheckArguments {
  /** Empty for the default policy. */
  readonly policy: string;
  readonly key: string;
  readonly cost?: Cost;
  readonly plan?: string;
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
  const { policy, key, cost, plan, peek } = options;
  const response = await askService(context, options.url, peek ? "/v1/peek" : "/v1/check", {
    method: "POST",
    json: { policy: policy || undefined, key, cost, plan },
  });
  const { ok, body, text } = response;
  if (!ok || !isDecision(body)) throw rejectionError(response);
  const said = `${peek ? "would be " : ""}${describeDecision(body, cost)}`;
  context.stdout.write(`${options.json ? text : said}\n`);
  return body.allowed ? EXIT.ok : EXIT.failed;
}
