// The rules by which a batch of overrides changes one key.
//
// A key has four kinds of layers, of which a batch edits the upper three:
//
//   overrides    limits and blocks, set at run time
//   plans        the key's billing plans, set at run time
//   days         the key's billing days, set at run time
//   file entry   from the configuration file, or from an application's code
//
// As in the log of changes, a definition of null means that a layer is empty or is to be removed.

import { isDeepStrictEqual } from "node:util";
import { isDayOnly, isPlanOnly } from "tidegate/internal/options";
import {
  type Change,
  comesWithPlan,
  findReplacedLayer,
  isBlock,
  kindOfOverride,
  type OverrideDefinition,
  onlyMovesEnd,
  partLike,
  splitOverride,
  untilOf,
} from "tidegate-control";
import type { Authorship } from "../../../node/changes/edits.ts";
import { chooseSlot } from "../../../node/changes/slots.ts";

export interface KeyLayers {
  readonly overrides: readonly Change[];
  readonly plans: readonly Change[];
  readonly days: readonly Change[];
  readonly inFile: OverrideDefinition | null;
  /** Where that is written. */
  readonly source: "code" | "file";
}

export interface KeyDiff {
  readonly writes: readonly LayerWrite[];
  /** Why the key keeps its override against the request, such as "is from the code". */
  readonly conflict?: string | undefined;
}

interface LayerWrite extends Pick<Change, "kind" | "slot" | "withPlan"> {
  readonly value: OverrideDefinition | null;
}

type Author = Authorship & { readonly revision: number | undefined };

/** What the rules need to know besides one part of an item. */
interface Context {
  readonly layers: KeyLayers;
  readonly by: Author;
  readonly hasEnded: boolean;
  /** See onlyMovesEnd(). */
  readonly movesEnd: boolean;
}

/** Gives a key each part of an item: its block, its limits, its plan and its billing day. */
export function diffOverride(
  item: OverrideDefinition,
  layers: KeyLayers,
  by: Author,
  nowMs: number,
): KeyDiff {
  const parts = splitOverride(item);
  const hasEnded = untilOf(item) <= nowMs;
  const allLayers = [...layers.overrides, ...layers.plans, ...layers.days];
  const contextOf = (part: OverrideDefinition): Context => {
    return { layers, by, hasEnded, movesEnd: onlyMovesEnd(allLayers, parts, part) };
  };

  const plan = parts.find(isPlanOnly);
  const trial = plan && findOtherAuthorsTrial(plan, contextOf(plan));
  if (trial !== undefined) return needsReview(describeChange(trial));

  const diffs = parts.map((part): KeyDiff => {
    const context = contextOf(part);
    if (isDayOnly(part)) {
      return { writes: hasEnded ? layers.days.map(remove) : assign(part, layers.days, context) };
    }
    if (!isPlanOnly(part)) return diffLimitsOrBlock(part, context);
    return isPlanOnly(item) ? diffPlan(part, context) : diffPlanWithLimits(part, context);
  });
  const conflict = diffs.find((diff) => diff.conflict !== undefined)?.conflict;
  const writes = diffs
    .flatMap((diff) => diff.writes)
    .map((write) => ({ ...write, withPlan: comesWithPlan(write.value, item) }));
  return { writes, conflict };
}

/**
 * Limits replace those of the same author, or cover them if those last longer. They do so with the limits of another
 * author, or of the file, only if the request has a revision. A block touches only another block. A value that has
 * ended removes these layers instead.
 */
function diffLimitsOrBlock(
  value: OverrideDefinition,
  { layers: { overrides, inFile, source }, by, hasEnded, movesEnd }: Context,
): KeyDiff {
  const rivals = overrides.filter(({ after }) => isBlock(after) === isBlock(value));
  const written = partLike(inFile, value);
  const current = rivals.length > 0 ? rivals.map(({ after }) => after) : [written];
  const isSet = current.some((definition) => isDeepStrictEqual(definition, value));
  if (hasEnded ? rivals.length === 0 : isSet) return { writes: [] };

  const own = rivals.filter((layer) => isReplaceableBy(layer, by));
  const replaced = hasEnded ? undefined : findReplacedLayer(rivals, value, movesEnd);
  if (by.revision === undefined) {
    const affected = own.length === 0 ? rivals[0] : replaced;
    if (affected !== undefined && !own.includes(affected))
      return needsReview(describeChange(affected));
    if (rivals.length === 0 && written !== null) return needsReview(describeSource(source));
  }
  if (hasEnded) return { writes: (own.length > 0 ? own : rivals).map(remove) };

  const outlasted = own.filter((layer) => layer !== replaced && !outlasts(layer, value));
  const write = { kind: "override", slot: chooseSlot(overrides, value, replaced), value } as const;
  return { writes: [...outlasted.map(remove), write] };
}

function outlasts({ after }: Change, value: OverrideDefinition): boolean {
  return untilOf(after as OverrideDefinition) > untilOf(value);
}

function isStanding({ after }: Change): boolean {
  return (after as OverrideDefinition).until === undefined;
}

function needsReview(origin: string): KeyDiff {
  return { writes: [], conflict: `${origin}. To replace it, review it and pass its revision` };
}

function remove({ kind, slot }: Change): LayerWrite {
  return { kind, slot, value: null };
}

/** Returns another author's temporary plan, if a new one would replace it without a review. */
function findOtherAuthorsTrial(
  value: OverrideDefinition,
  { layers, by, hasEnded }: Context,
): Change | undefined {
  if (hasEnded || value.until === undefined || by.revision !== undefined) return undefined;

  const replaced = findReplacedLayer(layers.plans, value, false);
  if (replaced === undefined || isDeepStrictEqual(replaced.after, value)) return undefined;
  return isReplaceableBy(replaced, by) ? undefined : replaced;
}

/** A plan alone also ends the author's own limits, unless they last longer. If it has ended, it counts as a removal. */
function diffPlan(value: OverrideDefinition, context: Context): KeyDiff {
  const { layers, by, hasEnded } = context;
  if (hasEnded) return diffRemoval(layers, by, partLike(layers.inFile, value));

  const outlasted = findOwnLimits(layers, by).filter((layer) => !outlasts(layer, value));
  return { writes: [...outlasted.map(remove), ...assign(value, layers.plans, context)] };
}

/** An item that has ended takes this plan away only with its limits. Otherwise it may have covered a standing plan. */
function diffPlanWithLimits(value: OverrideDefinition, context: Context): KeyDiff {
  const { layers, by, hasEnded } = context;
  if (!hasEnded) return { writes: assign(value, layers.plans, context) };

  const hasOwnLimits = findOwnLimits(layers, by).length > 0;
  const same = layers.plans.filter(
    ({ after }) => (after as OverrideDefinition).plan === value.plan,
  );
  return { writes: hasOwnLimits ? same.map(remove) : [] };
}

/**
 * Gives the key a plan or a billing day, in place of that with the same role. A standing one also ends the author's
 * own temporary one, but not a trial that somebody else has given.
 */
function assign(
  value: OverrideDefinition,
  rivals: readonly Change[],
  { layers, by, movesEnd }: Context,
): LayerWrite[] {
  const same = rivals.find(({ after }) => isDeepStrictEqual(after, value));
  // A standing plan goes below another author's trial of the same plan.
  const candidates = rivals.filter(
    (layer) => value.until !== undefined || isStanding(layer) || isReplaceableBy(layer, by),
  );
  const replaced = same ?? findReplacedLayer(candidates, value, movesEnd);
  const writes = rivals
    .filter((layer) => layer !== replaced && isReplaceableBy(layer, by) && !outlasts(layer, value))
    .map(remove);

  const isWritten = rivals.length === 0 && isDeepStrictEqual(partLike(layers.inFile, value), value);
  if (same !== undefined || isWritten) return writes;
  const slot = chooseSlot(rivals, value, replaced);
  return [...writes, { kind: kindOfOverride(value), slot, value }];
}

/** Removes all that a billing system has given the key, including its billing days. */
export function diffKeyRemoval(layers: KeyLayers, by: Authorship): KeyDiff {
  const diff = diffRemoval(layers, by, layers.inFile);
  return { ...diff, writes: [...diff.writes, ...layers.days.map(remove)] };
}

/**
 * Removes the key's plans, and the limits that this author gave it.
 * @param written the part of the file's entry that the author wants removed too.
 */
function diffRemoval(
  layers: KeyLayers,
  by: Authorship,
  written: OverrideDefinition | null,
): KeyDiff {
  const { plans, source } = layers;
  const writes = [...findOwnLimits(layers, by), ...plans].map(remove);

  if (written === null) return { writes };
  return { writes, conflict: `${describeSource(source)}, and stays until you edit the ${source}` };
}

/** Returns the limits that the batch's author gave the key before. */
function findOwnLimits({ overrides }: KeyLayers, by: Authorship): Change[] {
  return overrides.filter((layer) => isReplaceableBy(layer, by));
}

/** Authors may replace their own overrides without a review, but never a block. */
function isReplaceableBy({ author, caller, after }: Change, by: Authorship): boolean {
  return author === by.author && caller === by.caller && !isBlock(after);
}

function describeChange({ author, summary, reason }: Change): string {
  return `was set by ${author}: ${summary} (${reason})`;
}

function describeSource(source: KeyLayers["source"]): string {
  return `is from the ${source === "code" ? "code" : "configuration file"}`;
}
