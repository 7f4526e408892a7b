// Stores the changes of admin requests in the log.

import type { Change, ChangeLog, ChangeTarget } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";
import {
  type Authorship,
  type Edit,
  nothingToRemove,
  showChange,
  toChanges,
} from "../../node/changes/edits.ts";
import { warnOfChange } from "../../node/changes/fresh-counts.ts";
import type { RecentBatch } from "../../node/changes/recent-batches.ts";
import type { ChangeEntry } from "../../node/resources.ts";
import { type AdminCall, nowOf } from "./admin-call.ts";
import { repeatableRemoval } from "./batch-edits.ts";
import { withFileRemedy } from "./file-remedy.ts";

/** A call that changes something. */
export interface EditCall extends AdminCall {
  readonly by: Authorship & { readonly revision: number | undefined };
  readonly keepCounts: boolean | undefined;
}

/** Updates the log. The node repeats the request if an earlier change of its targets arrives later. */
export async function updateAndRemember(
  call: EditCall,
  request: Omit<RecentBatch, "at">,
  changesIn: (log: ChangeLog) => Steps<Change[]>,
): Promise<Change[]> {
  const { changes, batches } = call.node.control;
  let at = "";
  let seen = 0;
  const stored = await changes.update((log) => {
    at = log.nextTime(nowOf(call));
    seen = log.changes.length;
    return changesIn(log);
  });
  batches.add({ at, ...request });
  // A peer may have sent changes meanwhile.
  batches.arrived(changes.log.changes.slice(seen));
  return stored;
}

/** Returns a target to the file. If there is nothing to remove, this node may only lack that change so far. */
export async function remove(call: EditCall, target: ChangeTarget): Promise<ChangeEntry> {
  const { changes, policies } = call.node.control;
  const removal = repeatableRemoval({ ...target, value: null, ...call.by });
  const [stored] = await updateAndRemember(call, removal, function* (log) {
    const edits = yield* removal.buildEdits(log, nowOf(call));
    return yield* toChanges(log, edits, policies, nowOf(call));
  });
  if (stored === undefined) throw nothingToRemove(call.node, target, nowOf(call));
  return showChange(changes.log, stored);
}

export function recordOrAdvise(call: EditCall, editOf: () => Edit): Promise<ChangeEntry> {
  return record(call, editOf).catch((error) => {
    throw withFileRemedy(error, call.node, editOf);
  });
}

export async function record(
  call: EditCall,
  editOf: (log: ChangeLog) => Edit,
): Promise<ChangeEntry> {
  const { changes, policies } = call.node.control;
  const [stored] = await changes.update(function* (log) {
    const change = editOf(log);
    // An undo has a revision of its own.
    const revision = call.by.revision ?? change.revision;
    const drafts = yield* toChanges(
      log,
      [{ ...change, ...call.by, revision }],
      policies,
      nowOf(call),
    );
    const warning = call.keepCounts && warnOfChange(policies, drafts[0]!, nowOf(call));
    if (warning) throw new ProblemError("conflict", warning, "keepCounts");
    return drafts;
  });
  return showChange(changes.log, changes.log.find(stored!.id) ?? stored!);
}
