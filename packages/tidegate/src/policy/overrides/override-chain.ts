// Turns overrides, as they are written, into the entries of an OverrideTable. One key or pattern can have a chain of
// them, such as a block until noon and then the plan "pro". Each applies when the one before it has ended.

import { readInstant } from "../../options/instant.ts";
import { optionError } from "../../options/options.ts";
import { type FieldName, pathOf } from "../../options/problem.ts";
import { canonicalKey } from "../../options/range-notation.ts";
import type { OverrideOptions } from "../policy-options.ts";
import type { OverrideEffects, SharedEffect } from "./override-effects.ts";
import type { OverrideLayer } from "./override-layers.ts";
import { type ChangedOverride, readOverride, withoutBlock } from "./overrides.ts";

/** A checked override. */
export interface TableEntry {
  readonly options: ChangedOverride;
  /** Its end in microseconds since the epoch; Infinity if it has none. */
  readonly untilUs: number;
  /** Its plan and limits, compiled. Undefined for a block, for `unlimited`, and if it sets no limits. */
  readonly effect: SharedEffect | undefined;
  /** Only for a block that is written with a plan or limits: those. */
  readonly below?: TableEntry | undefined;
  /** The override of the same key that applies after this one has ended. */
  readonly next: TableEntry | undefined;
  /** Whether it comes from the policy's option `overrides`, and was not set at run time. */
  readonly isOption: boolean;
  /** The operator's change that has caused it. Absent for a written override. */
  readonly layer?: OverrideLayer | undefined;
  /** Whether the key has nothing but an operator's partial limits. Its other limits are those of its next match. */
  readonly inherits?: boolean;
}

/**
 * Checks the overrides of a key, links them, and returns the first.
 * @throws TidegateError INVALID_OPTION with a path that starts with `field`.
 */
export function readChain(
  effects: OverrideEffects,
  field: FieldName,
  key: string,
  overrides: readonly OverrideOptions[],
): TableEntry | undefined {
  // Each entry points to its successor, so the chain is built from its end.
  let first: TableEntry | undefined;
  for (const override of overrides.toReversed()) {
    first = readEntry(effects, field, override, first);

    const isSameKey = override.key === key || canonicalKey(override.key) === canonicalKey(key);
    if (!isSameKey) throw optionError(pathOf(field, "key"), "left out", override.key);
  }
  return first;
}

/** Checks a new override, and names each of its limits after the limit that it replaces; see pin-limits.ts. */
export function readPinned(
  effects: OverrideEffects,
  field: FieldName,
  override: OverrideOptions,
): TableEntry {
  const entry = readEntry(effects, field, override);
  const pinned = (entry.below ?? entry).effect?.pin?.(field);
  return pinned?.isChanged
    ? readEntry(effects, field, { ...override, limits: pinned.limits })
    : entry;
}

function readEntry(
  effects: OverrideEffects,
  field: FieldName,
  options: OverrideOptions,
  next?: TableEntry,
): TableEntry {
  readOverride(field, options);
  return createEntry(effects, field, options, next);
}

/** @param options must be valid, as a combination of checked overrides is. */
export function createEntry(
  effects: OverrideEffects,
  field: FieldName,
  options: ChangedOverride,
  next?: TableEntry,
): TableEntry {
  const untilUs = readInstant(pathOf(field, "until"), options.until);
  const copy = frozenCopy(options);
  if (options.blocked) {
    const rest = withoutBlock(copy);
    const below = rest && readEntry(effects, field, rest);
    return { options: copy, untilUs, effect: undefined, next, isOption: false, below };
  }

  // Under `unlimited`, a plan has no effect, but it must exist.
  const hasLimits = (options.plan ?? options.limits ?? options.off) !== undefined;
  const compiled = hasLimits ? effects.getOrCompile(field, copy) : undefined;
  const effect = options.unlimited ? undefined : compiled;
  return { options: copy, untilUs, effect, next, isOption: false };
}

/** The caller may change its object later. A deeply frozen one needs no copy, which matters with 100,000. */
function frozenCopy(override: OverrideOptions): OverrideOptions {
  const { limits } = override;
  if (limits !== undefined && !(Object.isFrozen(limits) && limits.every(Object.isFrozen))) {
    return Object.freeze({ ...override, limits: limits.map((limit) => ({ ...limit })) });
  }
  return Object.isFrozen(override) ? override : Object.freeze({ ...override });
}

/** Returns an entry and its successors. */
export function chainOf(entry: TableEntry | undefined): TableEntry[] {
  return entry === undefined ? [] : [entry, ...chainOf(entry.next)];
}

/** Returns the first entry of a chain that has not ended. */
export function currentOf(first: TableEntry | undefined, nowUs: number): TableEntry | undefined {
  let entry = first;
  while (entry !== undefined && nowUs >= entry.untilUs) entry = entry.next;
  return entry;
}
