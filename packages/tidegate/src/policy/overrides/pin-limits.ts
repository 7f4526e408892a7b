// A limit of an override replaces the limit of its policy that has the same id: the name, or else the unit and period.
// Users may also refer to that limit in looser ways, which depend on the policy as it is now. So a new override is
// "pinned": such a limit gets the id of its counterpart as its `name`, and keeps its meaning if the policy changes.
//
// Example: the policy "api" has one limit of 100 a minute. Its id is "/1m", and decisions show it as "api".
//
//   the override has            it is saved         because
//   500 a minute                as it is            it has the id "/1m" already
//   500 a minute, named "api"   with name: "/1m"    decisions show that name
//   5,000 an hour               with name: "/1m"    no other limit can be meant
//   5,000 an hour, named "x"    as it is            a new name adds a limit
//
// So a `name` that has the form of an id, such as "/1m", only sets the id. It shows in the limit as `written`, but the
// `compiled` limit has a name only if it is a real one, such as "x".

import type { Limit } from "../../algorithms/algorithms.ts";
import { type CompiledLimit, isPermits } from "../../algorithms/dispatch.ts";
import { compileLimits, unnamedId, validateLimit } from "../../algorithms/limits.ts";
import { joinWords, optionError } from "../../options/options.ts";
import { type FieldName, invalid, pathOf, show } from "../../options/problem.ts";
import type { NamedLimits } from "../named-limits.ts";
import type { Replacement } from "./replaced-limits.ts";

export interface PinnedLimits {
  readonly limits: readonly Limit[];
  /** False if all are as they were written. */
  readonly isChanged: boolean;
}

/** A limit that an override may replace, with the name that decisions show for it. */
interface Candidate {
  readonly limit: CompiledLimit;
  readonly shownName: string;
}

/**
 * Pins the limits of a new override.
 * @param lists the limits of the override's plan, or else those of the policy and of all plans.
 * @throws TidegateError INVALID_OPTION if a limit without a name matches none, or if a name is that of another unit.
 */
export function pinLimits(
  field: FieldName,
  writtenLimits: readonly Limit[],
  lists: readonly NamedLimits[],
): PinnedLimits {
  // A burst is split into its two token buckets here.
  const unpinned = writtenLimits.flatMap(validateLimit);
  const compiledLimits = compileLimits(unpinned);
  const candidates = lists.flatMap(candidatesOf);
  const soleCandidate = findSoleCandidate(candidates, compiledLimits);

  const limits = unpinned.map((written, index) => {
    const compiled = compiledLimits[index]!;
    const counterpart = findByIdOrShownName(pathOf(field, index), compiled, candidates);
    if (counterpart !== undefined) {
      return counterpart.id === compiled.id ? written : { ...written, name: counterpart.id };
    }

    if (needsNoCounterpart({ written, compiled })) return written;
    if (soleCandidate !== undefined && mayReplace({ written, compiled }, soleCandidate)) {
      return { ...written, name: soleCandidate.id };
    }
    throw unmatchedError(field, compiled, candidates);
  });
  return { limits, isChanged: limits.some((limit, index) => limit !== unpinned[index]) };
}

function candidatesOf({ limits, names }: NamedLimits): Candidate[] {
  return limits.map((limit, index) => ({ limit, shownName: names[index]! }));
}

function idsOf(candidates: readonly Candidate[]): string[] {
  return [...new Set(candidates.map(({ limit }) => limit.id))];
}

/**
 * Returns the candidate with the id of a limit, or else the one that decisions show under its name.
 * @throws TidegateError INVALID_OPTION if all matches count another unit.
 */
function findByIdOrShownName(
  field: FieldName,
  { id, name, unit }: CompiledLimit,
  candidates: readonly Candidate[],
): CompiledLimit | undefined {
  const byId = candidates.filter(({ limit }) => limit.id === id);
  const matches = byId.length > 0 ? byId : candidates.filter(({ shownName }) => shownName === name);
  if (matches.length === 0) return undefined;

  const ofSameUnit = matches.find(({ limit }) => limit.unit === unit);
  if (ofSameUnit !== undefined) return ofSameUnit.limit;

  const otherUnit = matches[0]!.limit.unit;
  const expected = `${otherUnit ? show(otherUnit) : "left out"}, as in the limit ${show(id)}`;
  throw optionError(pathOf(field, "unit"), expected, unit);
}

/**
 * Two kinds of limit are valid without a counterpart. One with a new name adds a limit. And one that has its own id as
 * its `name`, such as "/1h" for an hourly limit, replaces that limit in the lists that requests bring.
 */
function needsNoCounterpart({ written, compiled }: Replacement): boolean {
  const hasNewName = compiled.name !== undefined;
  return hasNewName || written.name === unnamedId(written);
}

/** Returns a limit if all candidates have its id, and the override has just one limit that could be meant for it. */
function findSoleCandidate(
  candidates: readonly Candidate[],
  ofOverride: readonly CompiledLimit[],
): CompiledLimit | undefined {
  const ids = idsOf(candidates);
  const replacing = ofOverride.filter(({ id, name }) => name === undefined || ids.includes(id));
  return ids.length === 1 && replacing.length === 1 ? candidates[0]!.limit : undefined;
}

/** Whether a limit states no id, and counts the same thing as `candidate`. */
function mayReplace({ written, compiled }: Replacement, candidate: CompiledLimit): boolean {
  const countsSame =
    candidate.unit === compiled.unit && isPermits(candidate) === isPermits(compiled);
  return written.name === undefined && countsSame;
}

function unmatchedError(field: FieldName, { id }: CompiledLimit, candidates: readonly Candidate[]) {
  return invalid({
    path: pathOf(field),
    wrong: `must match the id of a limit, ${joinWords(idsOf(candidates).map(show))}`,
    got: show(id),
    remedy: "set name to the id of the limit to replace, or to a new name to add a limit",
  });
}
