// Checks a new grant, and finds its calendar window.

import { formatInstant } from "../algorithms/state.ts";
import type { KeyRequest } from "../limiter.ts";
import { readInstant } from "../options/instant.ts";
import {
  joinWords,
  MAX_UNITS,
  optionError,
  positiveInteger,
  validateOptions,
} from "../options/options.ts";
import type { Grant, GrantOptions } from "../policy/grant-table.ts";
import type { LimitSet } from "../policy/limit-set.ts";
import { limitSetsOf } from "../policy/plans.ts";
import { validateId } from "../policy/request.ts";
import type { CallContext } from "./call-context.ts";
import { type Resolved, resolve } from "./resolve.ts";

/**
 * Returns the grant to save.
 * @param earlier the grant that has this id already. The options must repeat it, or a purchase would be lost.
 * @throws TidegateError as Limiter.addGrant().
 */
export function readGrant(
  context: CallContext,
  { entry, target }: Resolved,
  options: GrantOptions,
  earlier: Grant | undefined,
): Grant {
  validateOptions("grant", options, ["id", "units", "limit", "at"]);
  validateId(options.id ?? "");
  const units = positiveInteger("units", options.units, MAX_UNITS);
  const atUs =
    options.at === undefined ? context.entries.clock.now() : readInstant("at", options.at);
  if (!Number.isSafeInteger(atUs)) throw optionError("at", "before the year 2255", options.at);
  // Payment providers count in seconds. Read as milliseconds, they would grant for a month of 1970.
  if (typeof options.at === "number" && options.at >= 1e9 && options.at < 1e10)
    throw optionError("at", "in milliseconds", options.at, "multiply seconds by 1,000");
  // The key may have other windows by now.
  if (earlier?.units === units && options.limit === undefined) return earlier;
  // The plan of a key is unknown until it makes a request, so the window may be in any plan.
  const window = findWindow(
    [target.limits, ...limitSetsOf(entry.limits, entry.plans)],
    options.limit,
  );
  if (earlier && (earlier.units !== units || earlier.limit !== window.id)) {
    const remedy = `this id has granted ${earlier.units} units of "${earlier.limit}", so choose another`;
    throw optionError("id", "unique for each grant of a key", options.id, remedy);
  }
  const [, , endUs] = window.calendar.boundariesAround(atUs);
  return (
    earlier ?? { limit: window.id, units, at: formatInstant(atUs), until: formatInstant(endUs!) }
  );
}

/** Searches the lists of limits in their order. */
function findWindow(sets: readonly LimitSet[], wanted: string | undefined) {
  const known = new Set<string>();
  for (const { limits, names } of sets) {
    const windows = limits.filter((limit) => limit.algorithm === "calendar-window");
    for (const window of windows) {
      const name = names[limits.indexOf(window)]!;
      const isOnly = windows.length === 1 && known.size === 0;
      if (wanted === undefined ? isOnly : wanted === name || wanted === window.id) return window;
      known.add(name);
    }
  }
  const choices = known.size > 0 ? `: ${joinWords([...known])}` : ", and the policy has none";
  throw optionError(
    "limit",
    `a calendar window${choices}`,
    wanted,
    "to raise another kind of limit, use an override",
  );
}

/** See Limiter.addGrant(). */
export function addGrant(context: CallContext, request: KeyRequest, options: GrantOptions): void {
  const resolved = resolve(context, request);
  const { entry, key } = resolved;
  const earlier = context.entries.grants.of(entry.name, key).get(options?.id);
  const grant = readGrant(context, resolved, options, earlier);
  if (earlier === undefined)
    context.editor.setGrant({ policy: entry.name, key, id: options.id }, grant);
}

/** See Limiter.deleteGrant(). */
export function deleteGrant(context: CallContext, request: KeyRequest, id: string): boolean {
  const { entry, key } = resolve(context, request);
  const exists = context.entries.grants.of(entry.name, key).has(id);
  if (exists) context.editor.setGrant({ policy: entry.name, key, id }, undefined);
  return exists;
}
