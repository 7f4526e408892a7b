// Decides whether a limit is still "the same" after its list has been edited. If so, it keeps its counts, and the
// overrides (exceptions for some keys) and grants (extra units for a key) that refer to it. Lua twin, for counts:
// lua/same-limit.lua.
//
// The id of a limit is its name, or else its unit and period with a slash between them. Some examples:
//
//   before         after               is the first limit the same?
//   quota, /1s     quota, /1m          yes: it has the same id
//   /month, /1d    quota (month), /1d  yes: it only gets or loses its name
//   /month         /year               yes: it is the only one of its unit
//   month, /1d     monthly, /1d        yes: one limit of its unit and period went, and one came
//   month          year                only if `isLenient`: both its name and its period are new
//   /month, /1d    /year, /1d          only if `isLenient`: no other limit has changed
//   /month, /1d    /1d                 no: the daily limit was there before
//   /month         tokens/month        no: it has another unit

export interface LimitIdentity {
  readonly id: string;
  /** Permits count as a unit of their own. */
  readonly unit: string;
  /** Equal for limits whose units return in the same time. */
  readonly period: string;
  /**
   * A request can bring limits. This is true for one that is no version of a limit of the policy. Such a limit is the
   * same only as one with its id.
   */
  readonly isOwnRule?: boolean | undefined;
}

/** A list of limits before and after an edit. */
export interface ListChange {
  readonly before: readonly LimitIdentity[];
  readonly after: readonly LimitIdentity[];
  /** Whether a doubtful case counts as the same limit. Grants need that, because paid units must not get lost. */
  readonly isLenient?: boolean;
}

/** Whether the limit `old` of `change.before` has become the limit `next` of `change.after`. */
export function isSameLimit(old: LimitIdentity, next: LimitIdentity, change: ListChange): boolean {
  if (old.id === next.id) return true;
  if (!mayBePair(old, next, change)) return false;

  const isRenamed = hasName(old) && hasName(next);
  if (isRenamed && !change.isLenient)
    return old.period === next.period && hasOneReplacement(old, change);
  return differsOnlyInName(old, next) || hasOneCandidate(old.unit, change);
}

/** Whether two limits with different ids can be one limit at all. */
function mayBePair(old: LimitIdentity, next: LimitIdentity, change: ListChange): boolean {
  if (isInBothLists(old, change) || isInBothLists(next, change)) return false;
  if (old.unit !== next.unit) return false;
  return !old.isOwnRule && !next.isOwnRule;
}

/** Whether just one limit with this unit and period has gone, and just one has come. */
function hasOneReplacement({ unit, period }: LimitIdentity, change: ListChange): boolean {
  const isCandidate = (limit: LimitIdentity) =>
    limit.unit === unit && limit.period === period && !isInBothLists(limit, change);
  return [change.before, change.after].every((list) => list.filter(isCandidate).length === 1);
}

function differsOnlyInName(old: LimitIdentity, next: LimitIdentity): boolean {
  return (hasName(old) || hasName(next)) && old.period === next.period;
}

/** Whether each list has just one limit of a unit. A lenient comparison counts only the limits that have changed. */
function hasOneCandidate(unit: string, change: ListChange): boolean {
  return [change.before, change.after].every((list) => {
    const ofUnit = list.filter((limit) => limit.unit === unit);
    const candidates = change.isLenient
      ? ofUnit.filter((limit) => !isInBothLists(limit, change))
      : ofUnit;
    return candidates.length === 1;
  });
}

/** A limit whose id is in both lists is paired with itself already. */
function isInBothLists({ id }: LimitIdentity, { before, after }: ListChange): boolean {
  return hasId(before, id) && hasId(after, id);
}

/** Returns the limit that an earlier id has become; undefined if none fits, or several do. */
export function findSameLimit(id: string, change: ListChange): LimitIdentity | undefined {
  const old = change.before.find((limit) => limit.id === id);
  if (old === undefined) return undefined;

  const matches = change.after.filter((next) => isSameLimit(old, next, change));
  return matches.length === 1 ? matches[0] : undefined;
}

function hasName({ id }: LimitIdentity): boolean {
  return !id.includes("/");
}

function hasId(list: readonly LimitIdentity[], id: string): boolean {
  return list.some((limit) => limit.id === id);
}

/** An identity as it is saved: the id of a limit, and the id that it would have without a name: `["burst", "/1s"]`. */
export type IdPair = readonly [id: string, unnamed: string];

export function readIdPair([id, unnamed]: IdPair): LimitIdentity {
  const [unit = "", period = ""] = unnamed.split("/");
  // A concurrency limit has this word in place of a period.
  const isPermits = period === "concurrency";
  return { id, unit: isPermits ? unnamed : unit, period };
}
