// Makes the later request win, even if an earlier change reaches this node after it.
//
// A batch of overrides records no change for a key that already has the requested value. Suppose that Ann's plan was
// set to "free" at 10:00 beyond a partition. At 10:01 a batch asks this node for "pro", which she still has here, so
// nothing is recorded. When the change of 10:00 arrives, it would win. So the node remembers its recent batches, and
// repeats a batch for such a key, with the batch's own time. A removal counts as a batch of one.

import type { Change, ChangeLog, LivePolicies, SharedLog } from "tidegate-control";
import { NotStoredError, type Steps } from "tidegate-control/base";
import { type Authorship, type Edit, toChanges } from "./edits.ts";

export interface RecentBatch {
  /** Its time in the order of changes. Any change that is made once the batch has returned gets a later time. */
  readonly at: string;
  readonly bytes: number;
  /** Returns the edits for the keys that differ now. */
  buildEdits(log: ChangeLog, nowMs: number): Steps<(Edit & Authorship)[]>;
}

/** Room for about 200,000 keys. */
const MAX_BYTES = 2 ** 24;

export class RecentBatches {
  /** Oldest first. */
  readonly #batches = new Set<RecentBatch>();
  #bytes = 0;
  /** Changes that have arrived out of order, like that of 10:00 above. Only these may be overridden by a repetition. */
  readonly #lateChanges = new WeakSet<Change>();
  /** The batches that are newer than a late change, like that of 10:01, until they have been repeated. */
  readonly #toRepeat = new Set<RecentBatch>();

  add(batch: RecentBatch): void {
    this.#batches.add(batch);
    this.#bytes += batch.bytes;

    for (const oldest of this.#batches) {
      if (this.#bytes <= MAX_BYTES) break;
      this.#batches.delete(oldest);
      this.#toRepeat.delete(oldest);
      this.#bytes -= oldest.bytes;
    }
  }

  /** Call it with the changes that the log has received. */
  arrived(changes: readonly Change[]): void {
    if (changes.length === 0) return;

    const earliest = changes.map(({ at }) => at).reduce((min, at) => (at < min ? at : min));
    const laterBatches = [...this.#batches].filter(({ at }) => at > earliest);
    if (laterBatches.length === 0) return;

    for (const change of changes) this.#lateChanges.add(change);
    for (const batch of laterBatches) this.#toRepeat.add(batch);
  }

  /** Repeats the batches that are due. Call it regularly. Never rejects. */
  async repeat(shared: SharedLog, policies: LivePolicies, nowMs: number): Promise<void> {
    for (const batch of this.#toRepeat) {
      this.#toRepeat.delete(batch);
      try {
        await shared.update((log) => this.#buildChanges(batch, log, policies, nowMs));
      } catch (error) {
        // Only an unreachable store is worth a retry. Other errors would recur, as for a plan that was removed.
        if (error instanceof NotStoredError) {
          this.#toRepeat.add(batch);
          return;
        }
      }
    }
  }

  *#buildChanges(
    batch: RecentBatch,
    log: ChangeLog,
    policies: LivePolicies,
    nowMs: number,
  ): Steps<Change[]> {
    const { at } = batch;
    const edits = yield* batch.buildEdits(log, nowMs);

    // The log accepts no change from before its last compaction.
    const isTooOld = at <= log.compactedAt;
    const repeated = isTooOld
      ? []
      : edits.filter((edit) =>
          lastChangesOf(log, edit).some((last) => this.#wasMissedBy(last, batch)),
        );

    const changes = yield* toChanges(log, repeated, policies, nowMs);
    return changes.map((change) => ({ ...change, at }));
  }

  /** Whether a change was made before a batch, but has arrived after it. */
  #wasMissedBy(change: Change | undefined, batch: RecentBatch): boolean {
    return change !== undefined && change.at < batch.at && this.#lateChanges.has(change);
  }
}

function lastChangesOf(log: ChangeLog, edit: Edit): (Change | undefined)[] {
  if (!("cells" in edit)) return [log.latest(edit)];
  return Object.keys(edit.cells).map((name) => log.lastToWrite(edit.policy, edit.key, name));
}
