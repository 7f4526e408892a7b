// The bodies of admin requests. Definitions have the schemas of the configuration file. So the API accepts the same
// policies as the file, and an export is a valid file.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import {
  describeProblem,
  type FieldPath,
  formatPath,
  MAX_UNITS,
  requestError,
} from "tidegate/internal/options";
import { toIso, toMs } from "tidegate-control/base";
import {
  described,
  duration,
  type Entries,
  flag,
  list,
  type OutputOf,
  optional,
  override,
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
import { about } from "../../base/json-schemas.ts";
import { ProblemError } from "../../base/problem.ts";
import { policyDefinition } from "../../node/resources.ts";

/** The most overrides in a request, and on a page. */
export const MAX_OVERRIDES = 1_000;
const MAX_PROBLEMS_SHOWN = 10;
const MAX_FIELD_LENGTH = 200;

/** A string that is not blank and has no control characters. */
function line(maxLength: number): Schema<string> {
  const pattern = RegExp(`^(?=.*\\S)[^\\x00-\\x1f\\x7f-\\x9f]{1,${maxLength}}$`);
  // The OpenAPI document gets a simpler pattern, because some client generators do not support lookahead.
  const keywords = { minLength: 1, maxLength, pattern: "\\S" };
  return about(text(`one line of 1 to ${maxLength} characters`, pattern), keywords);
}

/** The body of a request that changes something. */
function changeBody<Fields extends Entries>(title: string, entries: Fields) {
  const common = {
    reason: described(line(500), 'Why, such as "ticket 4711"'),
    author: optional(line(200), { description: "Default: the name of the caller" }),
    revision: optional(whole(0, Number.MAX_SAFE_INTEGER), {
      description:
        "The revision that you have seen. The request gets 409 if its policy or override has changed since. " +
        "Without it, no earlier change in force is replaced.",
    }),
  };
  return about(section({ ...entries, ...common }, '{ "reason": "ticket 4711" }'), { title });
}

export const changeRequest = changeBody("ChangeRequest", {});

const key = about(text("a string that is not empty", /[\s\S]/), { minLength: 1 });

export const keyRequest = changeBody("KeyRequest", { key });

export const resetRequest = changeBody("ResetRequest", {
  key,
  limit: optional(line(200), {
    description: "The id of the only limit to clear. A block then stays",
  }),
  previous: optional(flag, { description: "`true` also clears the total of the previous period" }),
});

export const grantRequest = changeBody("GrantRequest", {
  key,
  units: whole(1, MAX_UNITS),
  limit: optional(line(200), {
    description:
      "Name or id of the calendar window. Required if the policy or any plan has several",
  }),
  id: optional(line(128), {
    description:
      "A key gets one grant for each id, so the request is safe to repeat until it is undone",
  }),
  periodEnd: optional(line(64), {
    description:
      "The end of the key's present billing period, such as `2027-02-15T00:00:00Z`. It is no expiry date, " +
      "because a grant lasts for one period. Default: by its plan",
  }),
});

export const removalRequest = changeBody("RemovalRequest", {
  key,
  plan: optional(flag, {
    description: "`true` removes the plan of the key, and leaves its block or its limits",
  }),
});

/** A policy without its overrides. Someone who pastes one from the file gets a better message than "unknown key". */
const definition = withRun<typeof policyDefinition>(policyDefinition, (input, report) => {
  const hasOverrides =
    typeof input === "object" && input !== null && Object.hasOwn(input, "overrides");
  if (!hasOverrides) return parsePart(policyDefinition, input, report);

  const wrong = "must be left out: a policy keeps its overrides, and each is set on its own";
  report({ path: ["overrides"], wrong });
  return undefined;
});

const keepCounts = optional(flag, {
  description:
    "With `true`, the request gets 409 if it would hand out a fresh limit, as another algorithm or window does",
});

export const policyRequest = changeBody("PolicyRequest", {
  definition,
  // The definition that the author has edited.
  base: optional(definition),
  keepCounts,
});

export const overrideRequest = changeBody("OverrideRequest", {
  ...overrideEntries,
  for: optional(duration(), { description: 'A duration such as "2h", instead of until' }),
  keepCounts,
});

/** Is documented as an override, but accepts anything. A batch validates its items later, without blocking checks. */
const uncheckedOverride = withRun(override, (input) => input);
const batchOf = <Item>(item: Schema<Item>, name: string, description: string) =>
  optional(list(item, `a list of at most ${MAX_OVERRIDES} ${name}`, { max: MAX_OVERRIDES }), {
    description,
  });

export const batchRequest = changeBody("BatchRequest", {
  set: batchOf(
    uncheckedOverride,
    "overrides",
    "Overrides to add or replace. One whose `until` has passed is removed",
  ),
  remove: batchOf(key, "keys", "Keys whose overrides are removed"),
});

/**
 * Validates a body, or a part of one.
 * @param pathOf maps the path of each problem to the one that the caller is shown.
 * @throws ProblemError with a line for each problem.
 */
export function readBody<S extends Schema>(
  schema: S,
  body: unknown,
  pathOf = (path: FieldPath) => path,
): OutputOf<S> {
  const { value, problems } = parse(schema, body);
  if (problems.length === 0) return value;

  const shown = problems
    .slice(0, MAX_PROBLEMS_SHOWN)
    .map((problem) => ({ ...problem, path: pathOf(problem.path) }));
  const field = formatPath(shown[0]!.path).slice(0, MAX_FIELD_LENGTH) || undefined;
  const lines = shown.map((problem) =>
    describeProblem(problem.path.length > 0 ? problem : { ...problem, path: ["The body"] }),
  );
  throw new ProblemError("invalid-request", lines.join("\n"), field);
}

/** Turns `for` into `until`, and validates the override against the limits and plans of its policy. */
export function readOverride(
  { limits, plans }: PolicyOptions,
  { for: durationMs, ...fields }: OverrideOptions & { readonly for?: number },
  nowMs: number,
): OverrideOptions {
  if (durationMs !== undefined && fields.until !== undefined) {
    throw requestError("until", 'left out when "for" is set', fields.until);
  }
  const override =
    durationMs === undefined ? fields : { ...fields, until: toIso(nowMs + durationMs) };

  // The paths of the problems begin with ["overrides", 0], which the request does not have.
  readBody(policy, { limits, plans, overrides: [override] }, (path) => path.slice(2));

  if (override.until !== undefined && toMs(override.until) <= nowMs) {
    throw requestError("until", "in the future", override.until);
  }
  return override;
}
