// Validates the bodies of admin requests, and words their problems for the caller.

import type { OverrideOptions } from "tidegate";
import {
  describeProblem,
  type FieldPath,
  formatPath,
  isPartial,
  requestError,
} from "tidegate/internal/options";
import { defineOverride, type OverrideDefinition } from "tidegate-control";
import { toIso, toMs } from "tidegate-control/base";
import { type OutputOf, parse, policy, type Schema } from "tidegate-schema";
import { ProblemError } from "../../../base/problem.ts";
import { type AdminCall, findPolicy, sharedNowMs } from "../admin-call.ts";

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

/** The end of an override, as a request gives it. */
export type End = Pick<OverrideOptions, "until"> & { readonly for?: number };

/** Turns `for` into `until`. */
export function readEnd({ for: durationMs, until }: End, nowMs: number, path: FieldPath = []) {
  const field = formatPath([...path, "until"]);
  if (durationMs !== undefined && until !== undefined) {
    throw requestError(field, 'left out when "for" is set', until);
  }
  if (durationMs !== undefined) return { until: toIso(nowMs + durationMs) };
  if (until === undefined) return {};

  if (toMs(until) <= nowMs) throw requestError(field, "in the future", until);
  return { until: toIso(toMs(until)) };
}

/**
 * Validates an override against the limits and plans of its policy. Its limits get the names of those that they
 * replace, so that a later edit of the policy cannot redirect them.
 * @param path locates the override in the request.
 */
export function readOverride(
  call: AdminCall,
  request: OverrideOptions & End,
  path: FieldPath = [],
): OverrideDefinition {
  const { name, definition, overrides } = findPolicy(call, call.pathParameter);
  const { limits, plans } = definition;
  const { for: _, ...fields } = request;
  const nowMs = sharedNowMs(call);

  // If the key has limits with `only`, new ones need not match those of the policy.
  const hasOnly = call.node.control.policies.findBelowBlocks(name, fields.key)?.only;
  const checked = hasOnly && isPartial(fields) ? { ...fields, only: true } : fields;
  // The paths of the problems begin with ["overrides", 0], which the request does not have.
  readBody(policy, { limits, plans, overrides: [checked] }, (inner) => [
    ...path,
    ...inner.slice(2),
  ]);

  return defineOverride({
    ...overrides.pinLayer(fields, 1_000 * nowMs),
    ...readEnd(request, nowMs, path),
  });
}
