// Stores the edits of admin requests in the log of changes, which all nodes share. An edit is what a request asks for;
// a change is its validated entry in the log. Edits are built in callbacks, so that they see the latest log.

import type { Change, ChangeLog, ChangeTarget } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import { nothingToRemove } from "../../node/changes/change-errors.ts";
import { type Authorship, type Edit, toChanges } from "../../node/changes/edits.ts";
import { warnOfChange } from "../../node/changes/fresh-counts.ts";
import { showChange } from "../../node/changes/past-changes.ts";
import type { RecentBatch } from "../../node/changes/recent-batches.ts";
import type { ChangeEntry } from "../../node/resources.ts";
import { type AdminCall, sharedNowMs } from "./admin-call.ts";
import { repeatableRemoval } from "./batch-edits.ts";
import { withFileRemedy } from "./file-remedy.ts";

/** A call that changes something. */
export interface EditCall extends AdminCall {
  /** Who makes the edit and why, and the revision of the log that they have seen. */
  readonly by: Authorship & { readonly revision: number | undefined };
  /** Whether to reject an edit that would start the counters afresh. */
  readonly keepCounts: boolean | undefined;
}

/** Stores one edit. */
export async function recordEdit(
  call: EditCall,
  buildEdit: (log: ChangeLog) => Edit,
): Promise<ChangeEntry> {
  const { changes, policies } = call.node.control;

  const stored = await changes.update(function* (log) {
    const edit = buildEdit(log);
    // An undo brings its own revision.
    const authored = { ...edit, ...call.by, revision: call.by.revision ?? edit.revision };
    const drafts = yield* toChanges(log, [authored], policies, sharedNowMs(call));

    if (call.keepCounts) {
      const warning = warnOfChange(policies, drafts[0]!, sharedNowMs(call));
      if (warning) throw new ProblemError("conflict", warning, "keepCounts");
    }
    return drafts;
  });

  const change = stored[0]!;
  return showChange(changes.log, changes.log.find(change.id) ?? change);
}

/** Like recordEdit(). If the log cannot be written, the error says how to make the same edit in the file. */
export async function recordOrSuggestFile(
  call: EditCall,
  buildEdit: () => Edit,
): Promise<ChangeEntry> {
  try {
    return await recordEdit(call, buildEdit);
  } catch (error) {
    throw withFileRemedy(error, call.node, buildEdit);
  }
}

/**
 * Removes the change of a policy or key, so that the file applies again. If there is none, the call fails, but the
 * removal is still remembered: this node may only lack that change so far.
 */
export async function recordRemoval(call: EditCall, target: ChangeTarget): Promise<ChangeEntry> {
  const { changes, policies } = call.node.control;
  const removal = repeatableRemoval({ ...target, value: null, ...call.by });

  const [stored] = await recordRepeatable(call, removal, function* (log) {
    const edits = yield* removal.buildEdits(log, sharedNowMs(call));
    return yield* toChanges(log, edits, policies, sharedNowMs(call));
  });
  if (stored === undefined) throw nothingToRemove(call.node, target, sharedNowMs(call));
  return showChange(changes.log, stored);
}

/** Stores changes and remembers their request. The node repeats it if an earlier change of its keys arrives late. */
export async function recordRepeatable(
  call: EditCall,
  request: Omit<RecentBatch, "at">,
  buildChanges: (log: ChangeLog) => Steps<Change[]>,
): Promise<Change[]> {
  const { changes, batches } = call.node.control;

  // The request's time in the log's order, and the length of the log, when the changes were last built.
  let builtAt = "";
  let changesSeen = 0;
  const stored = await changes.update((log) => {
    builtAt = log.nextTime(sharedNowMs(call));
    changesSeen = log.changes.length;
    return buildChanges(log);
  });

  batches.add({ at: builtAt, ...request });
  // A peer may have sent changes while these were being stored.
  batches.arrived(changes.log.changes.slice(changesSeen));
  return stored;
}
