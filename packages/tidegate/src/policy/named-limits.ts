// Compiles a list of limits for a policy, and gives each the name that decisions show. A limit without a name of its
// own gets one that is derived from the policy's: "api" if it is the only limit, or "api-1m" if there are several.

import type { Limit } from "../algorithms/algorithms.ts";
import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { derivedName } from "../algorithms/limit-id.ts";
import { compileLimits } from "../algorithms/limits.ts";
import { type FieldName, invalid, pathOf } from "../options/problem.ts";

/** Checked limits, before they are divided among regions. `names[i]` names `limits[i]`. */
export interface NamedLimits {
  readonly limits: readonly CompiledLimit[];
  readonly names: readonly string[];
}

/** Compiles a list of limits for the policy `name`, and checks that their ids and their names are unique. */
export function readLimits(name: string, field: FieldName, written: readonly Limit[]): NamedLimits {
  const limits = compileLimits(written, field);

  // The id of a named limit is its name, so the second check reports those.
  const sameId = findRepeated(limits, ({ id }) => id);
  if (sameId !== undefined && sameId.name === undefined) {
    throw invalid({
      path: pathOf(field),
      wrong: "must differ in name, unit or period",
      got: `"${sameId.id}" twice`,
      remedy: "give these limits names",
    });
  }

  const names = limits.map((limit) => limit.name ?? derivedName(name, limit.id, limits.length));
  const sameName = findRepeated(names, (limitName) => limitName);
  if (sameName !== undefined) {
    const got = `"${sameName}" twice`;
    throw invalid({ path: pathOf(field), wrong: "must have unique names", got });
  }
  return { limits, names };
}

/** Returns the first item whose key an earlier item has too. */
function findRepeated<Item>(items: Item[], keyOf: (item: Item) => string): Item | undefined {
  const keys = items.map(keyOf);
  return items.find((item, index) => keys.indexOf(keyOf(item)) < index);
}
