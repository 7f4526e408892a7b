// The input of admin requests. Definitions have the schemas of the configuration file. So the API accepts the same
// policies as the file, and an export is a valid file.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import { describeProblem, formatPath, requestError } from "tidegate/validation";
import {
  described,
  duration,
  type Entries,
  type OutputOf,
  optional,
  overrideEntries,
  parse,
  parsePart,
  policy,
  type Schema,
  section,
  text,
  whole,
  withRun,
} from "tidegate-schema";
import * as v from "valibot";
import { toIso, toMs } from "../../base/dates.ts";
import { about } from "../../base/json-schemas.ts";
import { ProblemError } from "../../base/problem.ts";
import { requestQuery } from "../../calls/requests.ts";
import { policyDefinition } from "../../node/resources.ts";

const MAX_PROBLEMS = 10;

function line(maxLength: number): Schema<string> {
  const pattern = RegExp(`^(?=.*\\S)[^\\x00-\\x1f\\x7f-\\x9f]{1,${maxLength}}$`);
  // The regular expressions of some generators of clients have no lookahead.
  const keywords = { minLength: 1, maxLength, pattern: "\\S" };
  return about(text(`one line of 1 to ${maxLength} characters`, pattern), keywords);
}

/** The body of a request that changes something. */
function changeBody<Own extends Entries>(title: string, own: Own) {
  const common = {
    reason: described(line(500), 'Why, such as "ticket 4711"'),
    author: optional(line(200), { description: "Default: the name of the caller" }),
    revision: optional(whole(0, Number.MAX_SAFE_INTEGER), {
      description:
        "The revision that you have seen. The request gets 409 if its policy or override has changed since. " +
        "Without it, no earlier change in force is replaced.",
    }),
  };
  return about(section({ ...own, ...common }, '{ "reason": "ticket 4711" }'), { title });
}

export const changeRequest = changeBody("ChangeRequest", {});

export const keyRequest = changeBody("KeyRequest", {
  key: about(text("a text that is not empty", /[\s\S]/), { minLength: 1 }),
});

const definition = withRun<typeof policyDefinition>(policyDefinition, (input, report) => {
  if (!Object.hasOwn(Object(input), "overrides")) return parsePart(policyDefinition, input, report);
  const wrong = "must be left out: a policy keeps its overrides, and each is set on its own";
  report({ path: ["overrides"], wrong });
  return undefined;
});

export const policyRequest = changeBody("PolicyRequest", { definition });

export const overrideRequest = changeBody("OverrideRequest", {
  ...overrideEntries,
  for: optional(duration(), { description: 'A duration such as "2h", instead of until' }),
});

export const explainQuery = v.strictObject({
  ...v.partial(requestQuery).entries,
  id: v.optional(about(v.string(), "The `instance` of a denial, instead of the other parameters")),
});

export const policiesQuery = v.strictObject({
  format: v.optional(v.picklist(["json", "yaml"])),
});

/**
 * @param skipped number of keys to leave out at the start of the paths in errors.
 * @throws ProblemError with a line for each problem.
 */
export function readBody<S extends Schema>(schema: S, body: unknown, skipped = 0): OutputOf<S> {
  const { value, problems } = parse(schema, body);
  if (problems.length === 0) return value;
  const shown = problems
    .slice(0, MAX_PROBLEMS)
    .map((one) => ({ ...one, path: one.path.slice(skipped) }));
  const field = formatPath(shown[0]!.path).slice(0, 200) || undefined;
  const lines = shown.map((one) =>
    describeProblem(one.path.length > 0 ? one : { ...one, path: ["The body"] }),
  );
  throw new ProblemError("invalid-request", lines.join("\n"), field);
}

/** Checks an override together with its policy. */
export function readOverride(
  { limits, plans }: PolicyOptions,
  { for: durationMs, ...override }: OverrideOptions & { readonly for?: number },
  nowMs: number,
): OverrideOptions {
  if (durationMs !== undefined) {
    if (override.until !== undefined)
      throw requestError("until", "left out if there is for", override.until);
    override.until = toIso(nowMs + durationMs);
  }
  readBody(policy, { limits, plans, overrides: [override] }, 2);
  if (toMs(override.until ?? nowMs + 1) <= nowMs)
    throw requestError("until", "in the future", override.until);
  return override;
}
