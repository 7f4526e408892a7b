// The usage of a key, by limit. Its *used* units are spent for good. Its *held* units may still come back: they belong
// to open reservations, or are the permits of a concurrency limit.

import { previousTotalOf } from "../algorithms/calendar-window/window-state.ts";
import {
  consumed,
  isPermits,
  remainingOf,
  resetAfterUs,
  windowEnd,
} from "../algorithms/dispatch.ts";
import { startsOnRequest } from "../algorithms/fixed-window/arithmetic.ts";
import { type KeyHold, periodStartOf, sumHeldUnits, takesBack } from "../algorithms/state/holds.ts";
import { formatInstant, mapLimits, type State } from "../algorithms/state/state.ts";
import type { Policy } from "../policy/policy.ts";
import { omitUndefined } from "./optional-fields.ts";

/** The usage of one limit of a key. All numbers are units, read at one instant. */
export interface LimitUsage {
  readonly name: string;
  /** Absent if the limit has none. */
  readonly unit?: string;
  readonly limit: number;
  /** The part of `limit` that comes from grants. Absent without any. */
  readonly granted?: number;
  /**
   * Units that checks and settlements have spent. In a window, they may exceed `limit`. For a bucket or a sliding
   * window: those that have not come back yet.
   */
  readonly used: number;
  /**
   * Units of open reservations, and permits. They may come back. A reservation that is never settled
   * moves to `used` within twice its ttl.
   */
  readonly held: number;
  /** `limit` less `used` and `held`, but at least 0. */
  readonly remaining: number;
  /** Only if `used` has reached the limit: when it has room for one unit again, in ISO 8601 and UTC. */
  readonly availableAt?: string;
  /** Only if `used` is above 0: when the whole limit is available again, if no more units are taken. */
  readonly resetAt?: string;
  /**
   * Only for a fixed or calendar window: its start and its end, in ISO 8601 and UTC. Absent if a key's first request
   * starts the window, and there was none yet.
   */
  readonly periodStart?: string;
  readonly periodEnd?: string;
  /** Only for a calendar window with `keepPrevious`: the total of the period before. */
  readonly previous?: number;
}

/**
 * Returns the usage of each limit of a key.
 * @param peeked the key's state at the present time, and each limit's wait for one unit, in microseconds.
 * @param holds the units of the key's open reservations.
 */
export function buildUsage(
  { limits, limitNames, unit }: Policy,
  peeked: { readonly state: State; readonly waits: readonly number[] },
  holds: readonly KeyHold[],
): LimitUsage[] {
  const { now } = peeked.state;

  return mapLimits(limits, peeked.state, (limit, state) => {
    const periodStart = periodStartOf(limit, state);

    // The state counts used and held units together. All units of a concurrency limit are held.
    const total = consumed(limit, state);
    const reserved = takesBack(limit) ? Math.min(sumHeldUnits(holds, now, periodStart), total) : 0;
    const held = isPermits(limit) ? total : reserved;
    const used = total - held;

    const waitUs = peeked.waits[state.index]!;
    const isUsedUp = used >= limit.limit && waitUs > 0 && Number.isFinite(waitUs);
    // A window that starts with the first request has no period until then.
    const hasPeriod = periodStart !== undefined && (total > 0 || !startsOnRequest(limit));

    return omitUndefined<LimitUsage>({
      name: limitNames[state.index]!,
      unit,
      limit: limit.limit,
      used,
      held,
      remaining: remainingOf(limit, state),
      availableAt: isUsedUp ? formatInstant(now + waitUs) : undefined,
      resetAt: used > 0 ? formatInstant(now + resetAfterUs(limit, state)) : undefined,
      periodStart: hasPeriod ? formatInstant(periodStart) : undefined,
      periodEnd: hasPeriod ? formatInstant(windowEnd(limit, state)) : undefined,
      previous: limit.keepsPrevious ? previousTotalOf(state) : undefined,
    });
  });
}
