// Whether a limit is still the same after its list has changed. Counts, overrides, edits and grants follow this rule.
// An id with a slash belongs to a limit without a name. Lua twin, for counts: lua/changed-limits.lua.
//
//   before         after               is the first limit the same?
//   quota, /1s     quota, /1m          yes: it has the same id
//   /month, /1d    quota (month), /1d  yes: it only gets or loses its name
//   /month         /year               yes: it is the only one of its unit
//   free           pro                 only if `isLenient`: a new name starts a new count
//   /month, /1d    /year, /1d          only if `isLenient`: no other limit has changed
//   /month, /1d    /1d                 no: the daily limit was there before
//   /month         tokens/month        no: it has another unit

export interface LimitIdentity {
  readonly id: string;
  /** Permits count as a unit of their own. */
  readonly unit: string;
  /** Equal for limits whose units return in the same time. */
  readonly period: string;
  /** See LimitBase. */
  readonly isOwnRule?: boolean | undefined;
}

export interface ListChange {
  readonly before: readonly LimitIdentity[];
  readonly after: readonly LimitIdentity[];
  /** For grants: paid units must not get lost in a doubtful case. */
  readonly isLenient?: boolean;
}

export function isSameLimit(old: LimitIdentity, next: LimitIdentity, change: ListChange): boolean {
  if (old.id === next.id) return true;
  const { before, after, isLenient = false } = change;
  const stays = ({ id }: LimitIdentity) => hasId(before, id) && hasId(after, id);
  if (stays(old) || stays(next)) return false;
  if (old.unit !== next.unit || old.isOwnRule || next.isOwnRule) return false;

  const names = [old, next].filter(({ id }) => !id.includes("/")).length;
  if (names === 2 && !isLenient) return false;
  if (names > 0 && old.period === next.period) return true;

  const competes = (limit: LimitIdentity) =>
    limit.unit === old.unit && !(isLenient && stays(limit));
  return [before, after].every((list) => list.filter(competes).length === 1);
}

/** Returns the limit that an earlier id has become; undefined if none fits, or several do. */
export function findSameLimit(id: string, change: ListChange): LimitIdentity | undefined {
  const old = change.before.find((limit) => limit.id === id);
  const same = change.after.filter((next) => old && isSameLimit(old, next, change));
  return same.length === 1 ? same[0] : undefined;
}

/** An identity as it is saved: the id of a limit, and the id that it would have without a name: `["burst", "/1s"]`. */
export type IdPair = readonly [id: string, unnamed: string];

export function readIdPair([id, unnamed]: IdPair): LimitIdentity {
  const [unit = "", period = ""] = unnamed.split("/");
  return { id, unit: period === "concurrency" ? unnamed : unit, period };
}

const hasId = (list: readonly LimitIdentity[], id: string) => list.some((limit) => limit.id === id);
