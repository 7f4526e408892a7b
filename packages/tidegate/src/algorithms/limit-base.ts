// The properties that limits of all algorithms have.

export interface LimitBase {
  /** Name in decisions and headers. If undefined, it is derived from the policy's. */
  readonly name: string | undefined;
  /**
   * Only if a request brings it without a name, and its policy has another period in that position: "~" and its period
   * in milliseconds. It is then a rule of its own, and takes over no units from a limit with another period.
   */
  readonly ownPeriod?: string | undefined;
  /** The unit of a cost that it counts. Absent if it has none. */
  readonly unit?: string;
  /**
   * A word in lower case, if the limit is counted apart from the other limits of its unit, in a part of its own. Limits
   * with the same word and unit share that part.
   */
  readonly apart?: string;
  /** Maximum number of units: capacity, count or permits. */
  readonly limit: number;
  /**
   * Length of the window, time to refill an empty bucket, or ttl of a permit, in microseconds. For a calendar window:
   * its shortest usual length.
   */
  readonly windowUs: number;
  /** Whether requests beyond the limit are flagged instead of denied. */
  readonly soft: boolean;
  /**
   * Format of the state, in letters, digits, and `, / _ + . -`. States written under the same rule need no conversion;
   * `limit`, `name` and `soft` are not part of it.
   */
  readonly rule: string;
  /** Length of the state, in numbers. All zeros are the state of an unused key. */
  readonly width: number;
  /** Whether the state also has the total of the window before. Only a calendar window can keep it. */
  readonly keepsPrevious?: boolean;
}

/** Returns the end of the name under which a limit is counted: "", "/tokens", "/~share" or "/tokens~share". */
export function suffixOf({ unit = "", apart }: LimitBase): string {
  if (apart !== undefined) return `/${unit}~${apart}`;
  return unit && `/${unit}`;
}

/** Returns the format of a policy's states: the rules of its limits, with their names if the application set them. */
export function rulesOf(limits: readonly LimitBase[]): string {
  return limits
    .map((limit) => (limit.ownPeriod ? `${limit.ownPeriod}=${limit.rule}` : textOf(limit)))
    .join(";");
}

function textOf({ name, rule }: LimitBase): string {
  return name === undefined ? rule : `${name}=${rule}`;
}

/** Returns the id of each limit's count: its name and its rule, with a number if limits before it have the same. */
export function idsOf(limits: readonly LimitBase[]): string[] {
  return limits.map(textOf).map((id, index, ids) => {
    const same = ids.slice(0, index).filter((other) => other === id).length;
    return same === 0 ? id : `${id}#${same + 1}`;
  });
}

/** The ways in which a limit can continue an earlier one, the best first. */
const CONTINUES: readonly ((
  limit: LimitBase,
  old: LimitBase,
  isSamePosition: boolean,
) => boolean)[] = [
  (limit, old) => limit.name !== undefined && limit.name === old.name,
  (limit, old, isSamePosition) => isSamePosition && isSameRule(limit, old),
  (limit, old) => isSameRule(limit, old),
  (limit, old, isSamePosition) =>
    isSamePosition &&
    limit.ownPeriod === old.ownPeriod &&
    (limit.name === undefined || old.name === undefined),
];

function isSameRule(limit: LimitBase, old: LimitBase): boolean {
  return limit.name === undefined && old.name === undefined && limit.rule === old.rule;
}

/**
 * Returns, for each limit, the index of the earlier limit whose count it continues: the one of the same name, or else
 * of the same kind and window, or else in the same position, unless both have names or their `ownPeriod` differs. -1 if
 * there is none.
 */
export function continuedLimits(
  before: readonly LimitBase[],
  limits: readonly LimitBase[],
): readonly number[] {
  const from = limits.map(() => -1);
  for (const continues of CONTINUES) {
    for (const [index, limit] of limits.entries()) {
      if (from[index] !== -1) continue;
      from[index] = before.findIndex((old, position) => {
        return !from.includes(position) && continues(limit, old, position === index);
      });
    }
  }
  return from;
}
