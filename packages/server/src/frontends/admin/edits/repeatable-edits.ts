// Stores the requests that skip what is already as they want it: batches of overrides, and removals.
//
// Such a request leaves no trace in the log of changes for a key that needs no change. If an older change of that key
// then arrives from another node, the older one would win. So the node remembers the request, and repeats it then.

import type { Change, ChangeLog, ChangeTarget, LivePolicies } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { nothingToRemove } from "../../../node/changes/change-errors.ts";
import { type Authorship, type Edit, toChanges } from "../../../node/changes/edits.ts";
import { showChange } from "../../../node/changes/past-changes.ts";
import type { RecentBatch } from "../../../node/changes/recent-batches.ts";
import type { BatchResult, ChangeEntry } from "../../../node/resources.ts";
import { findPolicy, sharedNowMs } from "../admin-call.ts";
import { type Batch, type BatchDiff, diffBatch } from "./batch-edits.ts";
import type { EditCall } from "./record-change.ts";

/** The memory of a remembered request, besides its text. */
const OBJECT_BYTES = 1_000;

/** A request in the form in which the node remembers it. */
type Repeat = Omit<RecentBatch, "at">;

export async function recordBatch(call: EditCall, batch: Batch): Promise<BatchResult> {
  const { policies } = call.node.control;
  const repeat = repeatOfBatch(batch, policies);

  const { stored, conflicts } = await storeAndRemember(call, repeat, (log) => {
    // The policy must exist, except that the overrides of a removed one can still be removed.
    const isCleanup = !batch.set?.length && [...log.policies()].includes(batch.policy);
    if (!isCleanup) findPolicy(call, batch.policy);
    return diffBatch(batch, { log, policies, nowMs: sharedNowMs(call) });
  });
  return { revision: policies.revision, changed: stored.length, conflicts };
}

/**
 * Removes the change of a policy or key, so that the configuration file applies again. If there is none, the call
 * fails, but the removal is still remembered: this node may only lack that change so far.
 */
export async function recordRemoval(call: EditCall, target: ChangeTarget): Promise<ChangeEntry> {
  const repeat = repeatOfRemoval({ ...target, value: null, ...call.by });
  const { stored } = await storeAndRemember(call, repeat, function* (log) {
    return { edits: yield* repeat.buildEdits(log, sharedNowMs(call)), conflicts: [] };
  });

  const [change] = stored;
  if (change === undefined) throw nothingToRemove(call.node, target, sharedNowMs(call));
  return showChange(call.node.control.changes.log, change);
}

async function storeAndRemember(
  call: EditCall,
  repeat: Repeat,
  diff: (log: ChangeLog) => Steps<BatchDiff>,
): Promise<{ stored: Change[]; conflicts: BatchDiff["conflicts"] }> {
  const { changes, batches, policies } = call.node.control;

  // The update starts again if another node has written first. Only its last attempt counts.
  let lastAttempt = { at: "", logLength: 0, conflicts: [] as BatchDiff["conflicts"] };
  const stored = await changes.update(function* (log) {
    const at = log.nextTime(sharedNowMs(call));
    const logLength = log.changes.length;
    const { edits, conflicts } = yield* diff(log);
    lastAttempt = { at, logLength, conflicts };
    return yield* toChanges(log, edits, policies, sharedNowMs(call));
  });

  batches.add({ at: lastAttempt.at, ...repeat });
  // A peer may have sent changes while these were being stored.
  batches.arrived(changes.log.changes.slice(lastAttempt.logLength));
  return { stored, conflicts: lastAttempt.conflicts };
}

/** The batch is kept as text, to save memory. Without its revision, a repeat replaces no override of another author. */
function repeatOfBatch(batch: Batch, policies: LivePolicies): Repeat {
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

function repeatOfRemoval(edit: Edit & Authorship): Repeat {
  return {
    bytes: JSON.stringify(edit).length + OBJECT_BYTES,
    *buildEdits(log, nowMs) {
      yield;
      return log.inForce(edit, nowMs) ? [edit] : [];
    },
  };
}
