// Stores batches of overrides, and removals. Both write nothing for a key that needs no change.
//
// Suppose that a batch asks for the plan "pro", which Ann already has here, so nothing is written. Then an older change
// to "free" arrives from another node, and would win. So the node remembers each request in `control.batches`, which
// repeats it when such a change arrives. There, a removal counts as a batch of one.

import type { Cell, Change, ChangeLog, ChangeTarget, LivePolicies } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { nothingToRemove } from "../../../node/changes/change-errors.ts";
import { showChangeInWords } from "../../../node/changes/change-states.ts";
import { type Edit, toChanges } from "../../../node/changes/edits.ts";
import { writeCells } from "../../../node/changes/key-edits.ts";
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

/** Removes the change of a policy, so that the configuration file applies again. */
export function recordPolicyRemoval(call: EditCall, policy: string): Promise<ChangeEntry> {
  const target = { kind: "policy", policy } as const;
  return recordRemoval(call, target, (log, nowMs) =>
    log.inForce(target, nowMs) ? { ...target, value: null } : undefined,
  );
}

/** @param select chooses the cells to empty, among all of the key. */
export function recordCellRemoval(
  call: EditCall,
  target: ChangeTarget & { readonly key: string },
  select: (cells: Cell[]) => Cell[],
): Promise<ChangeEntry> {
  const { policy, key } = target;
  const { policies } = call.node.control;
  // A repeat must not go on to other cells, so it keeps to those of the first removal.
  let names: string[] = [];
  return recordRemoval(call, target, (_log, _nowMs, isRepeat) => {
    const cells = policies.cellsOf(policy, key);
    const isBound = isRepeat && names.length > 0;
    const removed = select(isBound ? cells.filter(({ name }) => names.includes(name)) : cells);
    if (!isRepeat) names = removed.map(({ name }) => name);
    return removed.length > 0 ? { policy, key, cells: writeCells([], [], removed) } : undefined;
  });
}

/** If there is nothing to remove, the call fails, but it is still remembered: this node may only lack that change. */
async function recordRemoval(
  call: EditCall,
  target: ChangeTarget,
  buildEdit: (log: ChangeLog, nowMs: number, isRepeat: boolean) => Edit | undefined,
): Promise<ChangeEntry> {
  const { by } = call;
  function* buildEdits(log: ChangeLog, nowMs: number, isRepeat = true) {
    // Pause once, as a batch does before each key, so that checks can run.
    yield;
    const edit = buildEdit(log, nowMs, isRepeat);
    return edit === undefined ? [] : [{ ...edit, ...by }];
  }

  const bytes = JSON.stringify([target, by]).length + OBJECT_BYTES;
  const { stored } = await storeAndRemember(call, { bytes, buildEdits }, function* (log) {
    return { edits: yield* buildEdits(log, sharedNowMs(call), false), conflicts: [] };
  });

  const [change] = stored;
  if (change === undefined) throw nothingToRemove(call.node, target);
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
