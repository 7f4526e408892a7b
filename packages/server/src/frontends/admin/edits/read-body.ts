// Validates the bodies of admin requests, and words their problems for the caller.

import type { OverrideOptions, PolicyOptions } from "tidegate";
import {
  describeProblem,
  type FieldPath,
  formatPath,
  isPartial,
  requestError,
} from "tidegate/internal/options";
import { toIso, toMs } from "tidegate-control/base";
import { type OutputOf, parse, policy, type Schema } from "tidegate-schema";
import { ProblemError } from "../../../base/problem.ts";

const MAX_PROBLEMS_SHOWN = 10;
const MAX_FIELD_LENGTH = 200;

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

/**
 * Turns `for` into `until`, and validates the override against the limits and plans of its policy.
 * @param hasOnly whether the key has limits with `only`. New limits then need not match those of the policy.
 */
export function readOverride(
  { limits, plans }: PolicyOptions,
  { for: durationMs, ...fields }: OverrideOptions & { readonly for?: number },
  nowMs: number,
  hasOnly: boolean,
): OverrideOptions {
  if (durationMs !== undefined && fields.until !== undefined) {
    throw requestError("until", 'left out when "for" is set', fields.until);
  }
  const override =
    durationMs === undefined ? fields : { ...fields, until: toIso(nowMs + durationMs) };

  // The paths of the problems begin with ["overrides", 0], which the request does not have.
  const checked = hasOnly && isPartial(override) ? { ...override, only: true } : override;
  readBody(policy, { limits, plans, overrides: [checked] }, (path) => path.slice(2));

  if (override.until !== undefined && toMs(override.until) <= nowMs) {
    throw requestError("until", "in the future", override.until);
  }
  return override;
}
