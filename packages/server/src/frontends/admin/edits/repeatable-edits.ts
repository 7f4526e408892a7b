// Stores batches of overrides, and removals. Both write nothing for a key that needs no change.
//
// Suppose that a batch asks for the plan "pro", which Ann already has here, so nothing is written. Then an older change
// to "free" arrives from another node, and would win. So the node remembers each request in `control.batches`, which
// repeats it when such a change arrives. There, a removal counts as a batch of one.

import type { Change, ChangeLog, ChangeTarget, LivePolicies } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { nothingToRemove, severalLayers } from "../../../node/changes/change-errors.ts";
import { showChangeInWords } from "../../../node/changes/change-states.ts";
import { toChanges } from "../../../node/changes/edits.ts";
import type { RecentBatch } from "../../../node/changes/recent-batches.ts";
import type { BatchResult, ChangeEntry } from "../../../node/resources.ts";
import { findPolicy, sharedNowMs } from "../admin-call.ts";
import { type Batch, type BatchDiff, diffBatch } from "./batch-edits.ts";
import type { EditCall } from "./record-change.ts";

/** The memory of a remembered request, besides its text. */
const OBJECT_BYTES = 1_000;

/** A request in the form in which the node remembers it. */
type RepeatableRequest = Omit<RecentBatch, "at">;

/** One attempt to write a request to the log. */
interface Attempt {
  /** The time of the request in the order of changes. */
  readonly at: string;
  /** The number of changes in the log with which the request was compared. */
  readonly seenChanges: number;
  readonly conflicts: BatchDiff["conflicts"];
}

export async function recordBatch(call: EditCall, batch: Batch): Promise<BatchResult> {
  const { policies } = call.node.control;
  const request = toRepeatableBatch(batch, policies);

  const { stored, conflicts } = await storeAndRemember(call, request, (log) => {
    // The policy must exist, except that the overrides of a removed one can still be removed.
    const isCleanup = !batch.set?.length && [...log.policies()].includes(batch.policy);
    if (!isCleanup) findPolicy(call, batch.policy);
    return diffBatch(batch, { log, policies, nowMs: sharedNowMs(call) });
  });
  return { revision: policies.revision, changed: stored.length, conflicts };
}

/**
 * Removes the change of a policy, or a key's only layer of a kind, so that the configuration file applies again. If
 * there is none, the call fails, but the removal is still remembered: this node may only lack that change.
 * @param isMeant selects the layers to remove. With it, there may be several.
 */
export async function recordRemoval(
  call: EditCall,
  target: ChangeTarget,
  isMeant?: (layer: Change) => boolean,
): Promise<ChangeEntry> {
  const edit = { ...target, value: null, ...call.by };
  const mayRemove = (layer: Change | undefined) => layer && (isMeant?.(layer) ?? true);
  // A repeat must not go on to another layer, so it keeps to the slots of the first removal.
  let slots: Change["slot"][] = [];
  const request: RepeatableRequest = {
    bytes: JSON.stringify(edit).length + OBJECT_BYTES,
    *buildEdits(log, nowMs) {
      // Pause once, as a batch does before each key, so that checks can run.
      yield;
      return slots
        .filter((slot) => mayRemove(log.inForce({ ...target, slot }, nowMs)))
        .map((slot) => ({ ...edit, slot }));
    },
  };
  const { stored } = await storeAndRemember(call, request, function* (log) {
    const layers = log.layersOf(target, sharedNowMs(call)).filter(mayRemove);
    if (layers.length > 1 && isMeant === undefined) {
      throw severalLayers(call.node.control.policies, layers);
    }
    slots = layers.length > 0 ? layers.map(({ slot }) => slot) : [undefined];
    return { edits: yield* request.buildEdits(log, sharedNowMs(call)), conflicts: [] };
  });

  const [change] = stored;
  if (change === undefined) throw nothingToRemove(call.node, target, sharedNowMs(call));
  return showChangeInWords(call.node, change);
}

async function storeAndRemember(
  call: EditCall,
  request: RepeatableRequest,
  diff: (log: ChangeLog) => Steps<BatchDiff>,
): Promise<{ stored: Change[]; conflicts: BatchDiff["conflicts"] }> {
  const { changes, batches, policies } = call.node.control;

  // update() runs the generator again if another node has written first. It returns only the stored changes, so the
  // other results of the successful attempt are kept here.
  let lastAttempt: Attempt = { at: "", seenChanges: 0, conflicts: [] };
  const stored = await changes.update(function* (log) {
    const at = log.nextTime(sharedNowMs(call));
    const seenChanges = log.changes.length;
    const { edits, conflicts } = yield* diff(log);
    lastAttempt = { at, seenChanges, conflicts };
    return yield* toChanges(log, edits, policies, sharedNowMs(call));
  });

  batches.add({ at: lastAttempt.at, ...request });
  // An older change may have arrived after the comparison, but before add(). It must cause a repeat too.
  const unseenChanges = changes.log.changes.slice(lastAttempt.seenChanges);
  batches.arrived(unseenChanges);
  return { stored, conflicts: lastAttempt.conflicts };
}

/** The batch is kept as text, to save memory. Without its revision, a repeat replaces no override of another author. */
function toRepeatableBatch(batch: Batch, policies: LivePolicies): RepeatableRequest {
  const json = new TextEncoder().encode(JSON.stringify({ ...batch, revision: undefined }));
  return {
    bytes: json.length + OBJECT_BYTES,
    *buildEdits(log, nowMs) {
      const restored: Batch = JSON.parse(new TextDecoder().decode(json));
      const { edits } = yield* diffBatch(restored, { log, policies, nowMs });
      return edits;
    },
  };
}
