// The public form of a closed period: the dated record of a calendar count that is no longer current.

import { WINDOW_START } from "../algorithms/calendar-window/calendar.ts";
import { parseCalendarRule } from "../algorithms/calendar-window/definition.ts";
import type { StoredPeriod } from "../algorithms/calendar-window/periods/record.ts";
import { UNKNOWN_SIZE } from "../algorithms/calendar-window/periods/terms.ts";
import { derivedName } from "../algorithms/limit-id.ts";
import { formatInstant } from "../algorithms/state/state.ts";
import { storedIdOf } from "../algorithms/state/stored-rules.ts";
import type { Policy } from "../policy/policy.ts";
import { omitUndefined } from "./optional-fields.ts";

/**
 * A past period of a calendar window, with the largest limit that it has had, and the plan of that. It is final two
 * minutes after its end: later units and refunds are billed in the current period. A period without units is not kept.
 */
export interface ClosedPeriod {
  readonly name: string;
  /** Absent if the limit has none. */
  readonly unit?: string;
  /** Absent if the key had none. */
  readonly plan?: string;
  /** Absent if the plan, the limit and the grants are unknown, as for a total that Tidegate 0.2 has kept. */
  readonly limit?: number;
  /** The part of `limit` that came from grants. Absent without any. */
  readonly granted?: number;
  /** It includes the estimates of open reservations. Refunds for earlier periods can make it negative. */
  readonly used: number;
  /** In ISO 8601 and UTC. Absent if it is unknown. */
  readonly periodStart?: string;
  readonly periodEnd: string;
  /**
   * Why it closed before the end of its window: the key was reset, its billing day was moved, or it got other limits.
   * Absent if it reached its end.
   */
  readonly closedBy?: "reset" | "move" | "change";
}

/** Returns the periods of one unit of a key that have units and have ended. */
export function buildClosedPeriods(
  policy: Policy,
  stored: readonly StoredPeriod[],
  nowUs: number,
): ClosedPeriod[] {
  const shown = stored.filter(({ used, end }) => used !== 0 && end <= nowUs);
  return shown.map((period) => {
    const { plan, size, granted, used, end, closedBy } = period;
    return omitUndefined<ClosedPeriod>({
      name: findName(policy, period),
      unit: policy.unit,
      plan: plan === "" ? undefined : plan,
      limit: size === UNKNOWN_SIZE ? undefined : size,
      granted: granted === 0 ? undefined : granted,
      used,
      periodStart: period.start === 0 ? undefined : formatInstant(findStart(period)),
      periodEnd: formatInstant(end),
      closedBy: closedBy === "end" || closedBy === "old" ? undefined : closedBy,
    });
  });
}

/** A period with unknown terms has only the id of its limit. */
function findName(policy: Policy, { name: id }: StoredPeriod): string {
  if (!id.startsWith("/")) return id;

  const index = policy.limits.findIndex((limit) => storedIdOf(limit) === id);
  const asOneOfSeveral = 2;
  return policy.limitNames[index] ?? derivedName(policy.name, id, asOneOfSeveral);
}

/** The start of a total from an earlier version is an estimate, but its calendar has the true one. */
function findStart({ closedBy, rule, start, end }: StoredPeriod): number {
  if (closedBy !== "old") return start;
  return parseCalendarRule(rule).calendar.boundariesAround(end - 1)[WINDOW_START]!;
}
