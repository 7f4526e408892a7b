// The input of admin requests. Definitions have the schemas of the configuration file. So the API accepts the same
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
import * as v from "valibot";
import { about, optionalOf, parameter } from "../../base/json-schemas.ts";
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
function changeBody<Own extends Entries>(title: string, entries: Own) {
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

const definition = withRun<typeof policyDefinition>(policyDefinition, (input, report) => {
  if (!Object.hasOwn(Object(input), "overrides")) return parsePart(policyDefinition, input, report);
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

/** The most overrides in a request, and on a page. */
export const MAX_OVERRIDES = 1_000;

/** Its items are checked later, in slices. */
const unread = withRun(override, (input) => input);
const batchOf = <Item>(item: Schema<Item>, name: string, description: string) =>
  optional(list(item, `a list of at most ${MAX_OVERRIDES} ${name}`, { max: MAX_OVERRIDES }), {
    description,
  });

export const batchRequest = changeBody("BatchRequest", {
  set: batchOf(
    unread,
    "overrides",
    "Overrides to add or replace. One whose `until` has passed is removed",
  ),
  remove: batchOf(key, "keys", "Keys whose overrides are removed"),
});

const isPageSize = (size: unknown) =>
  Number.isInteger(size) && Number(size) >= 1 && Number(size) <= MAX_OVERRIDES;

const pageEntries = {
  after: parameter("The `next` of the page before"),
  limit: optionalOf(v.custom<number>(isPageSize, `a whole number from 1 to ${MAX_OVERRIDES}`), {
    type: "integer",
    minimum: 1,
    maximum: MAX_OVERRIDES,
    description: "Size of the page; default 100",
  }),
};

export const changesQuery = v.strictObject({
  search: parameter("A part of the policy, key, author, reason or summary, in any case"),
  from: parameter("Only changes since a time such as 2027-01-31T03:00:00Z"),
  to: parameter("Only changes before this time"),
  ...pageEntries,
});

export const overridesQuery = v.strictObject({
  search: parameter('A part of the key or of the plan, in any case; or "blocked", or "unlimited"'),
  key: parameter("Only the override with this key or pattern"),
  ...pageEntries,
  format: optionalOf(
    v.picklist(["json", "csv"], '"json" or "csv"'),
    "csv: the `overridesFile` of the export, without pages",
  ),
});

export const keyQuery = v.strictObject({
  ...requestQuery.entries,
  from: parameter("Adds `recent`, from a time such as 2027-01-31T03:00:00Z"),
  to: parameter("The end of that range; without `from`, it has 15 minutes"),
});

export const explainQuery = v.strictObject({
  ...v.partial(keyQuery).entries,
  id: parameter("The `instance` of a denial, instead of the other parameters"),
});

export const policiesQuery = v.strictObject({
  format: v.optional(v.picklist(["json", "yaml"], '"json" or "yaml"')),
});

/**
 * @param pathOf changes the paths in errors.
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
    .slice(0, MAX_PROBLEMS)
    .map((problem) => ({ ...problem, path: pathOf(problem.path) }));
  const field = formatPath(shown[0]!.path).slice(0, 200) || undefined;
  const lines = shown.map((problem) =>
    describeProblem(problem.path.length > 0 ? problem : { ...problem, path: ["The body"] }),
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
      throw requestError("until", 'left out when "for" is set', override.until);
    override.until = toIso(nowMs + durationMs);
  }
  readBody(policy, { limits, plans, overrides: [override] }, (path) => path.slice(2));
  if (toMs(override.until ?? nowMs + 1) <= nowMs)
    throw requestError("until", "in the future", override.until);
  return override;
}
