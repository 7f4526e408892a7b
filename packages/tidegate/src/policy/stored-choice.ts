// Reads the choice that a store keeps of a key's last check (algorithms/state/choice.ts), so that `usage` and `explain`
// need only the key. If the request has carried grants, the choice has their sums as JSON:
//
//   [["month",500,1769904000000,1772323200000,[["month","/month"]]]]
//
// It has sums instead of the grants themselves, because each check sends it, and equal records share their memory.

import { type IdPair, readIdPair } from "../algorithms/same-limit.ts";
import { splitChoice } from "../algorithms/state/choice.ts";
import type { Grant } from "./grants/grant-options.ts";
import { type LimitChoice, MAX_ID_LENGTH } from "./request.ts";

/**
 * Units that raise one calendar window until one time. As in a grant, `ids` lists all windows with the same unit, so
 * that the right one can be found in another plan. `startMs` is the start of the window's period. It stands in for the
 * times of the purchases, so that a plan with shorter periods does not show the units anew in each of them.
 */
export type GrantSum = [
  limit: string,
  units: number,
  startMs: number,
  endMs: number,
  ids: readonly IdPair[],
];

/** Whether a choice is a list that a request has brought. The name of a plan cannot begin with a bracket. */
export function isListChoice(choice: string): boolean {
  return choice.startsWith("[");
}

/** Returns the `plan` or `limits` of the request that has left a record. */
export function readChosenLimits(choice: string): LimitChoice {
  const { limits } = splitChoice(choice);
  if (limits === "") return {};
  return isListChoice(limits) ? { limits: JSON.parse(limits) } : { plan: limits };
}

/** Returns every field by which the request of a record has chosen its limits. A new field fails to compile here. */
export function readChosenRequest(
  choice: string,
  owner: Pick<Grant, "policy" | "key">,
): LimitChoice {
  const { plan, limits } = readChosenLimits(choice);
  const grants = readChosenGrants(choice, owner);
  const billingDay = splitChoice(choice).billingDay || undefined;
  return { plan, limits, grants, billingDay } satisfies Record<keyof LimitChoice, unknown>;
}

/** Returns grants that raise the limits of a key like those in its record. */
export function readChosenGrants(
  choice: string,
  { policy, key }: Pick<Grant, "policy" | "key">,
): Grant[] {
  const { grants: json } = splitChoice(choice);
  const sums: GrantSum[] = json === "" ? [] : JSON.parse(json);

  return sums.map(([limit, units, startMs, endMs, ids], index) => {
    const window = readIdPair(ids.find(([id]) => id === limit)!);
    const end = new Date(endMs).toISOString();
    return {
      // An operator's grant with the same id would replace this one, but such an id cannot be so long.
      id: `${index}`.padStart(MAX_ID_LENGTH + 1, "#"),
      policy,
      key,
      units,
      at: new Date(startMs).toISOString(),
      periodEnd: end,
      limit,
      ids,
      period: { per: window.period, end },
    };
  });
}
