// Sets and removes single layers of a key. A request may name its layer by the change that has set it, and fails if
// that is gone. Otherwise it must fit only one layer, because the service never guesses.

import { isDeepStrictEqual } from "node:util";
import { show } from "tidegate/internal/options";
import {
  type Change,
  comesWithPlan,
  findReplacedLayer,
  isSameSort,
  kindOfOverride,
  type OverrideDefinition,
  onlyMovesEnd,
  splitOverride,
} from "tidegate-control";
import { ProblemError } from "../../../base/problem.ts";
import { severalLayers } from "../../../node/changes/change-errors.ts";
import type { Edit } from "../../../node/changes/edits.ts";
import { chooseSlot } from "../../../node/changes/slots.ts";
import { adaptToCurrentLimits } from "../../../node/changes/undo.ts";
import type { ChangeEntry } from "../../../node/resources.ts";
import { sharedNowMs } from "../admin-call.ts";
import { type EditCall, recordEdit } from "./record-change.ts";
import { recordRemoval } from "./repeatable-edits.ts";

interface KeyOfPolicy {
  readonly policy: string;
  readonly key: string;
}

/**
 * Returns the edits that give a key an override: one for each of its block, limits, plan and billing day.
 * @param change names the layer that the operator edits.
 */
export function buildLayerEdits(
  call: EditCall,
  target: KeyOfPolicy,
  override: OverrideDefinition,
  change: string | undefined,
): Edit[] {
  const { log } = call.node.control.changes;
  const layers = log.allLayersOf(target.policy, target.key, sharedNowMs(call));
  const named = change === undefined ? undefined : findLayer(call, target, change);
  const replacesNamed = (part: OverrideDefinition) =>
    named !== undefined && isSameSort(part, named.after as OverrideDefinition);

  const parts = splitOverride(override);
  if (named !== undefined && !parts.some(replacesNamed)) {
    const detail = `Change ${change} has set another sort of layer. Remove that one, or leave out change.`;
    throw new ProblemError("invalid-request", detail, "change");
  }

  // A request for new limits may repeat the key's plan, which then needs no confirmation.
  const newParts = parts.filter(
    (part) => replacesNamed(part) || !layers.some(({ after }) => isDeepStrictEqual(after, part)),
  );

  return (newParts.length > 0 ? newParts : parts).flatMap((value) => {
    const kind = kindOfOverride(value);
    const ofKind = layers.filter((layer) => layer.kind === kind);
    const movesEnd = named === undefined && onlyMovesEnd(layers, parts, value);
    const replaced = findReplacedLayer(ofKind, value, movesEnd);
    const edit = { ...target, kind, value, withPlan: comesWithPlan(value, override) };
    if (!replacesNamed(value)) return { ...edit, slot: chooseSlot(ofKind, value, replaced) };

    // The name shows that the operator has seen this layer, as a revision does.
    const seen = { ...edit, slot: named!.slot, revision: log.revision };
    const keepsRole = findReplacedLayer([named!], value, false) !== undefined;
    if (keepsRole || replaced === undefined) return seen;

    // A temporary layer becomes the standing one, or the reverse, and the key has such a layer already.
    return [
      { ...edit, slot: replaced.slot },
      { ...seen, value: null },
    ];
  });
}

export function removeLayer(
  call: EditCall,
  target: KeyOfPolicy,
  change: string,
): Promise<ChangeEntry> {
  return recordEdit(call, () => {
    const lift = call.node.control.policies.findLift(target.policy, target.key);
    const { kind, slot } = lift && hasName(lift, change) ? lift : findLayer(call, target, change);
    return { ...target, kind, slot, value: null };
  });
}

/** @param change the id or the number of the change that has set the layer. */
function findLayer(call: EditCall, { policy, key }: KeyOfPolicy, change: string): Change {
  const [layer, namesake] = call.node.control.changes.log
    .allLayersOf(policy, key, sharedNowMs(call))
    .filter((candidate) => hasName(candidate, change));
  if (layer === undefined) {
    const detail = `That override for ${show(key)} in ${policy} is already gone, so nothing was changed.`;
    throw new ProblemError("not-found", detail);
  }
  if (namesake !== undefined) {
    const detail = `Two changes have the number ${change}. Pass ${layer.id} or ${namesake.id} instead.`;
    throw new ProblemError("conflict", detail);
  }
  return layer;
}

function hasName({ id, revision }: Change, name: string): boolean {
  return id === name || `${revision}` === name;
}

/** Version 0.2 has stored some plans in one layer with limits. Those limits stay. */
export function removePlan(call: EditCall, target: KeyOfPolicy): Promise<ChangeEntry> {
  const { policies, changes } = call.node.control;
  const plans = changes.log
    .allLayersOf(target.policy, target.key, sharedNowMs(call))
    .filter(({ after }) => (after as OverrideDefinition).plan !== undefined);
  const combined = plans.find(({ kind }) => kind === "override");
  if (combined === undefined) return recordRemoval(call, { ...target, kind: "plan" });
  if (plans.length > 1) throw severalLayers(policies, plans);

  // With this revision, the edit fails if another node has changed the key meanwhile.
  const { revision } = policies;
  const current = adaptToCurrentLimits(combined, policies) ?? combined.after;
  const { plan: _, ...value } = current as OverrideDefinition;
  const edit = { ...target, kind: combined.kind, slot: combined.slot, value, revision };
  return recordEdit(call, () => edit);
}
